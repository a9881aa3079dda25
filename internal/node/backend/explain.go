package backend

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/node/gossip"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// comparison collects the differences of one peer.
type comparison struct{ client.PeerExplanation }

func (p *comparison) differs(format string, args ...any) {
	p.Differences = append(p.Differences, fmt.Sprintf(format, args...))
}

// PeerSources has what a node knows about its peers at one moment. Its lists may be nil.
type PeerSources struct {
	File, Agreed, Wanted *peers.Peers
	Members              []membership.Member
	Consensus            *kithtype.ConsensusStatus
}

// Explain compares the sources for each peer: the listed peers, and other nodes that gossip or
// consensus know, except for observers. They are sorted by PID.
func (e PeerSources) Explain() []client.PeerExplanation {
	names := make(map[string]uint32)
	for _, m := range e.Consensus.Members {
		names[m.Name] = m.PID
	}

	e.Members = slices.DeleteFunc(slices.Clone(e.Members), func(m membership.Member) bool { return m.Observer })
	for _, m := range e.Members {
		names[m.Name] = m.PID
	}
	for _, list := range []*peers.Peers{e.File, e.Agreed, e.Wanted} {
		for _, p := range list.Sorted() {
			names[p.Name] = p.PID
		}
	}

	all := make([]client.PeerExplanation, 0, len(names))
	for name, pid := range names {
		all = append(all, e.explain(name, pid))
	}

	slices.SortFunc(all, func(a, b client.PeerExplanation) int {
		return cmp.Or(cmp.Compare(a.PID, b.PID), cmp.Compare(a.Name, b.Name))
	})
	return all
}

func (e PeerSources) explain(name string, pid uint32) client.PeerExplanation {
	file, _ := e.File.Get(name)
	agreed, _ := e.Agreed.Get(name)
	wanted, _ := e.Wanted.Get(name)
	member, seen := membership.View{Members: e.Members}.Find(name)
	p := comparison{client.PeerExplanation{
		Name:    name,
		PID:     pid,
		Address: wanted.ControlEndpoint(),
		Agreed:  agreed != nil,
		InFile:  file != nil,
	}}
	if seen {
		p.Gossip = member.Status.String()
		p.Address = cmp.Or(p.Address, member.Addr.String())
	}

	if e.Agreed != nil {
		p.compareLists(file, agreed)
	}
	if seen || !e.isConnected(name) { // otherwise it runs, and gossip is about to meet it
		p.compareGossip(wanted, member, seen, health.LacksQuorum(e.Consensus))
	}
	p.compareConsensus(wanted != nil, e.Consensus)
	return p.PeerExplanation
}

// isConnected reports whether the node has a Raft connection to a peer.
func (e PeerSources) isConnected(name string) bool {
	return slices.ContainsFunc(e.Consensus.Members, func(m kithtype.ConsensusMember) bool { return m.Name == name && m.Connected })
}

// compareLists describes how this node's file differs from the agreed list.
func (p *comparison) compareLists(file, agreed *peers.Peer) {
	switch {
	case file == nil: // peers that have joined need not be in every file
	case agreed == nil:
		p.differs("this node's own list has it, and the cluster's does not: remove it there, give that list to the other machines, "+
			"or run `kith peers add %s`", p.Name)
	case file.PID != agreed.PID || file.Port != agreed.Port || file.ControlEndpoint() != agreed.ControlEndpoint():
		p.differs("the cluster has it at %s with PID %d, this node's own list at %s with PID %d: "+
			"correct that list, or give it to the other machines", agreed.ControlEndpoint(), agreed.PID, file.ControlEndpoint(), file.PID)
	}
}

func (p *comparison) compareGossip(wanted *peers.Peer, m membership.Member, seen, noQuorum bool) {
	alive := seen && m.Status == membership.StatusAlive
	remedy := fmt.Sprintf("start it, or run `kith peers remove %s`", p.Name)
	if noQuorum {
		remedy = "start it; without a majority it cannot be removed"
	}

	switch {
	case wanted != nil && !seen:
		p.differs("gossip has never seen it: %s; `kith status` has the last error", remedy)
	case wanted != nil && !alive:
		p.differs("it does not run, or cannot be reached: %s", remedy)
	case wanted != nil && gossip.Moved(wanted, m.Addr):
		p.differs("it runs at %s: `kith status` there says what to do", m.Addr)
	case wanted != nil && m.PID != wanted.PID:
		p.differs("it runs with PID %d: restart it to apply the list", m.PID)
	case wanted == nil && alive:
		p.differs("it runs and is not in the list: stop it, or add it with `kith peers add` or by a restart with --join")
	}

	if alive && m.Unreachable {
		p.differs("it is alive but cannot be reached from here: %s; check the network between the two", m.Reason)
	}
}

func (p *comparison) compareConsensus(listed bool, c *kithtype.ConsensusStatus) {
	former := 0
	for _, m := range c.Members {
		if m.Name != p.Name {
			continue
		}

		switch {
		case m.Voter:
			p.Consensus = "voter"
		case p.Consensus == "voter":
		case m.Learner:
			p.Consensus = "learner"
		default:
			p.Consensus = cmp.Or(p.Consensus, "joining")
		}
		former++
	}

	alive := p.Gossip == membership.StatusAlive.String()
	switch {
	case c.ClusterID == "":
	case former > 1:
		p.differs("it has returned with a new state directory: its former membership ends when it has caught up")
	case listed && p.Consensus == "" && alive:
		p.differs("it is not a member of the Raft group yet: `kith status` there says why")
	case p.Consensus == "joining":
		p.differs("it was admitted, and takes part as soon as the leader reaches it")
	case !listed && p.Consensus != "":
		p.differs("it is still a member of the Raft group: the leader removes it as soon as the others have a majority without it")
	}
}
