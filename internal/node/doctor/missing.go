package doctor

import (
	"cmp"
	"errors"
	"net"
	"slices"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// MissingPeer is a listed peer that is not alive.
type MissingPeer struct {
	kithtype.MissingPeer

	notRunning bool          // LastError is what a peer causes that does not run
	stopped    bool          // it has left, or its host says that nothing listens
	lookup     *net.DNSError // the cause of LastError, if that is DNS
}

// Missing returns the listed peers that are not alive, sorted by PID.
func Missing(list *peers.Peers, members []membership.Member, seeds []membership.SeedPeerState) (missing []MissingPeer) {
	byName := make(map[string]*membership.Member, len(members))
	for i := range members {
		byName[members[i].Name] = &members[i]
	}

	for _, p := range list.Sorted() {
		m, known := byName[p.Name]
		if known && (m.Status == membership.StatusAlive || m.Local) {
			continue
		}
		out := MissingPeer{notRunning: true}
		out.Name, out.PID, out.Addr = p.Name, p.PID, p.ControlEndpoint()
		if known {
			out.Status, out.stopped = m.Status, m.Status == membership.StatusLeft
		}
		i := slices.IndexFunc(seeds, func(c membership.SeedPeerState) bool { return c.Name == p.Name })
		if i >= 0 && seeds[i].LastError != nil {
			out.LastError, out.notRunning = link.DescribeDialError(seeds[i].LastError)
			out.stopped = link.Refused(seeds[i].LastError)
			out.lookup, _ = errors.AsType[*net.DNSError](seeds[i].LastError)
		}
		if i >= 0 {
			out.Attempts, out.LastTry, out.NextTry = seeds[i].Attempts, seeds[i].LastTry, seeds[i].NextTry
		}
		missing = append(missing, out)
	}
	return missing
}

// WithoutRunning returns missing without the peers that gossip has not seen yet, although this node
// has a Raft connection to them or was just greeted by them. Gossip is about to meet them.
func WithoutRunning(missing []MissingPeer, s *consensus.Status, greetings *Greetings) []MissingPeer {
	return slices.DeleteFunc(missing, func(p MissingPeer) bool {
		connected := slices.ContainsFunc(s.Members, func(m kithtype.ConsensusMember) bool { return m.Name == p.Name && m.Connected })
		return p.Status == 0 && (connected || p.notRunning && greetings.Recent(p.Name))
	})
}

// AddMissing adds peers that are missing. Of many, the voters come first, and those beyond
// [SmallCluster] are one problem. s is this node's part in Raft.
func (p *Problems) AddMissing(missing []MissingPeer, s *consensus.Status) {
	remedy := "; start it, or remove it from the peers list"
	if LacksQuorum(s) {
		remedy = "; start it"
	}

	var rest []string
	if len(missing) > SmallCluster {
		missing, rest = votersFirst(missing, Voters(s))
	}

	for _, m := range missing {
		if m.Status == 0 && m.LastError == "" { // nothing says that it does not run
			p.Add("%s at %s is not contacted yet", m.Name, m.Addr)
			continue
		}

		status, reason := "never seen", cmp.Or(m.LastError, "not contacted yet")
		if m.Status != 0 {
			status = m.Status.String()
		}
		switch {
		case m.lookup != nil && m.lookup.IsNotFound:
			reason += "; DNS does not have its name: correct that if it runs, else" + remedy[1:]
		case m.lookup != nil:
			reason += "; DNS fails here, so it may well run: repair DNS"
		case m.notRunning:
			reason += remedy
		}
		p.Add("%s at %s is missing (%s): %s", m.Name, m.Addr, status, reason)
	}
	if len(rest) > 0 {
		p.Add("further peers are missing: %s; see `kith status --all`", phrase.Some(rest))
	}
}

// votersFirst returns the first [SmallCluster] of many missing peers, and the names of the others.
func votersFirst(missing []MissingPeer, voters []string) (first []MissingPeer, rest []string) {
	for _, wanted := range []bool{true, false} {
		for _, m := range missing {
			switch {
			case slices.Contains(voters, m.Name) != wanted:
			case len(first) < SmallCluster:
				first = append(first, m)
			default:
				rest = append(rest, m.Name)
			}
		}
	}
	return first, rest
}
