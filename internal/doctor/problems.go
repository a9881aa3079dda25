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

// RecoverAdvice is the remedy for a lost majority.
const RecoverAdvice = "if a majority of the voters is lost for good, stop the other nodes and run `kith recover` on the one with the newest state"

// LacksQuorum reports whether a cluster exists and this node knows no leader. Then edits of the
// peers list have no effect.
func LacksQuorum(s *consensus.Status) bool {
	return s != nil && s.Leader == "" && s.State != "bootstrapping" && s.State != "not a member"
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

// AddConsensus adds what keeps the node from taking part in consensus.
func (p *Problems) AddConsensus(s *consensus.Status) {
	switch s.State {
	case "bootstrapping", "joining":
		waiting := cmp.Or(strings.Join(s.Waiting, "; "), "this node is about to take part")
		if LacksQuorum(s) && len(s.Waiting) > 0 {
			waiting += "; " + RecoverAdvice
		}
		p.Add("the cluster is not complete yet: %s", waiting)
	case "not a member":
		p.Add("the cluster was formed without this node: %s", s.Problem)
		return
	case "lost":
		p.Add("this node takes no part in consensus: %s; it returns when a majority of the voters admits it; %s", s.Problem, RecoverAdvice)
		return
	case "halted":
		p.Add("this node takes no part in consensus: %s", s.Problem)
		return
	}
	if s.Problem != "" {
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

// AddQuorum adds that there is no leader, or that the next failure stops writes.
func (p *Problems) AddQuorum(s *consensus.Status, members []membership.Member) {
	if !slices.Contains([]string{"leader", "follower", "candidate", "learner", "observer"}, s.State) {
		return
	}
	if s.Leader == "" {
		p.Add("there is no leader: writes wait until a majority of the voters is available; %s", RecoverAdvice)
	}
	var down []string
	voters, view := 0, membership.View{Members: members}
	for _, m := range s.Members {
		if !m.Voter {
			continue
		}
		voters++
		if known, _ := view.Find(m.Name); known.Status != membership.StatusAlive || !m.Connected {
			down = append(down, m.Name)
		}
	}
	if len(down) > 0 && len(down) == (voters-1)/2 {
		p.Add("voters down: %s; if one more fails, writes stop", strings.Join(down, ", "))
	}
}
