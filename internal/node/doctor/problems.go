package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/node/gossip"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// Problems are sentences about what needs attention, each with a remedy if there is one.
type Problems []string

// Add adds a sentence.
func (p *Problems) Add(format string, args ...any) { *p = append(*p, fmt.Sprintf(format, args...)) }

// LacksQuorum reports whether a cluster exists and this node knows no leader. Then edits of the
// peers list have no effect.
func LacksQuorum(s *consensus.Status) bool {
	return s != nil && s.Leader == "" && s.State != "bootstrapping" && s.State != "not a member"
}

// Impaired reports whether a node cannot apply or write, although it may answer reads. s.Problem
// says why. Other problems, such as a snapshot that cannot be written, leave it working.
func Impaired(s *consensus.Status) bool {
	if s.Stalled > 0 || s.DiskFull {
		return true
	}

	// A link that loses large packets still carries reads, and WriteWait is 0 between two attempts.
	cutOff := s.Problem != "" && slices.ContainsFunc(s.Members, func(m consensus.MemberStatus) bool {
		return m.Name == s.Leader && m.Voter && !m.Connected
	})
	return s.Leader != "" && (s.Behind > 0 || s.WriteWait > 0 || cutOff)
}

// SecondCluster returns a warning if a node with this list of its own, and an empty disk, would
// form a cluster without asking any other member; else "".
func SecondCluster(own *peers.Peers, self string, s *consensus.Status) string {
	if own == nil {
		return ""
	}

	var others []string
	for _, m := range s.Members {
		if _, err := own.Get(m.Name); err == nil && m.Name != self {
			return ""
		}
		if m.Name != self {
			others = append(others, m.Name)
		}
	}
	if len(others) == 0 {
		return ""
	}
	return fmt.Sprintf("its own peers list has none of the other members (%s): if it loses its disk while it is cut off, it can form a second cluster; "+
		"update the list, also where machines are set up from, or start it with Config.NoBootstrap (--no-bootstrap)", strings.Join(others, ", "))
}

// AddConsensus adds what keeps the node from taking part in consensus. advice is the result of
// [MajorityAdvice].
func (p *Problems) AddConsensus(s *consensus.Status, advice string) {
	switch s.State {
	case "bootstrapping", "joining":
		waiting := cmp.Or(strings.Join(s.Waiting, "; "), "this node is about to take part")
		if LacksQuorum(s) && len(s.Waiting) > 0 {
			waiting += "; " + advice
		}
		p.Add("the cluster is not complete yet: %s", waiting)
	case "not a member":
		p.Add("the cluster was formed without this node: %s", s.Problem)
		return
	case "lost":
		p.Add("this node takes no part in consensus: %s; it returns when a majority of the voters admits it; %s", s.Problem, advice)
		return
	case "halted":
		p.Add("this node takes no part in consensus: %s", s.Problem)
		return
	}

	switch {
	case s.DiskFull:
		p.Add("consensus: %s; free some, and the node continues by itself", s.Problem)
	case s.Problem != "":
		p.Add("consensus: %s", s.Problem)
	}
}

// AddMembers adds the members that run elsewhere than the list says, and those that cannot be
// reached.
func (p *Problems) AddMembers(list *peers.Peers, members []membership.Member) {
	for _, m := range members {
		listed, _ := list.Get(m.Name)
		if listed != nil && m.Status == membership.StatusAlive && gossip.Moved(listed, m.Addr) {
			p.Add("%s is at %s, the peers list says %s: restart it to apply the list", m.Name, m.Addr, listed.ControlEndpoint())
		}
		if m.Unreachable {
			p.Add("%s at %s is alive but cannot be reached from here: %s; check the network between the two", m.Name, m.Addr, m.Reason)
		}
	}
}

// AddQuorum adds that there is no leader, or that the next failure stops writes. advice is the
// result of [MajorityAdvice]. A stalled node adds nothing: what it knows is old.
func (p *Problems) AddQuorum(s *consensus.Status, missing []MissingPeer, advice string) {
	if s.State == "stalled" || !slices.Contains(takingPart, s.State) {
		return
	}

	var down []string
	voters, alive := 0, 0
	for _, m := range s.Members {
		if !m.Voter {
			continue
		}

		gone := slices.ContainsFunc(missing, func(other MissingPeer) bool { return other.Name == m.Name })
		voters++
		if !gone {
			alive++
		}
		if gone || !m.Connected {
			down = append(down, m.Name)
		}
	}

	switch {
	case s.Leader == "" && 2*alive > voters && len(down) > 0:
		p.Add("there is no leader: writes wait; a majority of the voters is alive, but this node does not hear from %s: "+
			"if that lasts, `kith doctor` finds the cause", strings.Join(down, ", "))
	case s.Leader == "" && 2*alive > voters:
		p.Add("there is no leader: writes wait; the voters are alive, so an election should end within seconds: " +
			"if not, `kith doctor` finds the cause")
	case s.Leader == "":
		p.Add("there is no leader: writes wait until a majority of the voters is available; %s", advice)
	case len(down) > (voters-1)/2: // the leader has a majority, so the fault is here
		p.Add("this node does not hear from the voters %s: `kith doctor` finds the cause", strings.Join(down, ", "))
	case len(down) > 0 && len(down) == (voters-1)/2:
		p.Add("voters down: %s; if one more fails, writes stop", strings.Join(down, ", "))
	}
}
