package doctor

import (
	"cmp"
	"slices"

	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/kithtype"
)

// quorum adds how many failures the cluster tolerates.
func (d *diagnosis) quorum() {
	const about = "quorum"
	best := slices.MaxFunc(d.nodes, func(a, b Report) int { // the leader knows most
		rank := func(n Report) int {
			return slices.Index([]string{"observer", "learner", "candidate", "follower", "leader"}, n.Consensus.State)
		}
		return cmp.Compare(rank(a), rank(b))
	})
	c := best.Consensus
	var voters, missing, empty []string
	for _, m := range c.Members {
		waits := func(n Report) bool {
			return n.Status.Name == m.Name && n.Consensus.RaftID == 0 && slices.Contains([]string{"joining", "lost"}, n.Consensus.State)
		}
		if m.Voter && slices.ContainsFunc(d.nodes, waits) {
			empty = append(empty, m.Name)
		}
		if m.Voter {
			voters = append(voters, m.Name)
		}
		if m.Voter && !m.Connected {
			missing = append(missing, m.Name)
		}
	}

	if len(voters) == 0 {
		return // the nodes say what they wait for
	}

	left := (len(voters)-1)/2 - len(missing)
	switch {
	case c.Leader == "" && len(missing) == 0:
		d.add(kithtype.LevelProblem, about, "there is no leader, and all voters answer: an election should end within seconds; if not, see the logs")
	case c.Leader == "" && 2*len(empty) >= len(voters):
		d.add(kithtype.LevelProblem, about, "there is no leader, because these voters run without their former state: %s; unless they get it back, "+
			"stop all nodes, and run `kith recover` on the one with the newest state", phrase.List(empty))
	case c.Leader == "":
		d.add(kithtype.LevelProblem, about, "there is no leader: writes wait for a majority of the voters %s; not answering: %s; start them; %s",
			phrase.List(voters), phrase.List(missing), RecoverAdvice)
	case len(missing) > 0 && left <= 0:
		d.add(kithtype.LevelWarning, about, "if one more voter fails, writes stop; not answering: %s; start them, or see `kith peers explain`", phrase.List(missing))
	}

	for _, p := range c.Pending {
		d.add(kithtype.LevelWarning, about, "the leader waits before it changes the members: %s", p)
	}

	if c.RefusalsForged {
		d.add(kithtype.LevelWarning, about, "the locks of crashed nodes are free only after a time-out, because something has refused connections in the name of a live node: "+
			"look for firewall rules that reject with TCP resets (`nft list ruleset`)")
	}

	d.fine(about, "%s leads; voters: %s; %d of them may fail", c.Leader, phrase.List(voters), max(0, left))
}

// lacksQuorum reports whether no node knows a leader. Without any node, it goes by the ports that
// answer.
func (d *diagnosis) lacksQuorum() bool {
	return !slices.ContainsFunc(d.nodes, func(n Report) bool {
		if n.Consensus != nil {
			return !LacksQuorum(n.Consensus)
		}
		answering := slices.DeleteFunc(slices.Clone(n.Peers), func(p kithtype.PeerCheckup) bool { return p.Control.Failure != "" })
		return 2*len(answering) > len(n.Peers)
	})
}
