package health

import (
	"cmp"
	"slices"
	"strings"

	"github.com/kith-go/kith/kithtype"
)

var (
	// The node waits for the bootstrap, or to be admitted.
	clusterIncomplete = kind{"cluster-incomplete", problem, aboutNodes, unhealthy | unready}
	// The node takes no part in consensus: it was removed, or its state is lost.
	nodeOut = kind{"node-out", problem, aboutNodes, unhealthy | unready}
	// The node was removed, and knows none of the present members. It needs `kith reset`.
	nodeRemoved = kind{"node-removed", problem, aboutNodes, unhealthy | unready}
	// The node waits for space to write its log.
	diskFull = kind{"disk-full", problem, aboutNodes, unhealthy | unready | impairs}
	// A write to the disk hangs, or the process is overloaded or stuck.
	nodeStalled = kind{"node-stalled", problem, aboutNodes, unhealthy | unready | impairs}
	// The node applies writes more slowly than they are committed.
	nodeBehind = kind{"node-behind", problem, aboutNodes, unhealthy | unready | impairs}
	// The node has a leader, and its writes are not committed.
	writesStuck = kind{"writes-stuck", problem, aboutNodes, unhealthy | unready | impairs}
	// The node works despite a fault, such as a snapshot that it cannot write.
	consensusFault = kind{"consensus-fault", problem, aboutNodes, unhealthy}
)

// LacksQuorum reports whether a cluster exists and this node knows no leader. Then edits of the
// peers list have no effect.
func LacksQuorum(s *kithtype.ConsensusStatus) bool {
	return s != nil && s.Leader == "" && s.State != "bootstrapping" && s.State != "not a member"
}

// isImpaired reports whether a node cannot apply or write, although it may answer reads. s.Problem
// says why. Other problems, such as a snapshot that cannot be written, leave it working.
func isImpaired(s *kithtype.ConsensusStatus) bool {
	if s.Stalled > 0 || s.DiskFull {
		return true
	}

	// A link that loses large packets still carries reads, and WriteWait is 0 between two attempts.
	cutOff := s.Problem != "" && slices.ContainsFunc(s.Members, func(m kithtype.ConsensusMember) bool {
		return m.Name == s.Leader && m.Voter && !m.Connected
	})
	return s.Leader != "" && (s.Behind > 0 || s.WriteWait > 0 || cutOff)
}

const consensusPrefix = "consensus: "

// consensus adds what keeps the node from taking part in consensus.
func (d *diagnosis) consensus(n *Node) {
	s, self := n.Consensus, n.Status.Name
	switch s.State {
	case "bootstrapping", "joining":
		waiting := cmp.Or(strings.Join(s.Waiting, "; "), "this node is about to take part")
		if odd := len(n.List.Odd); odd > 0 { // these come first, and have findings of their own
			waiting = strings.Join(append([]string{"the peers lists differ"}, s.Waiting[min(odd, len(s.Waiting)):]...), "; ")
		}
		f := d.add(clusterIncomplete, self, "the cluster is not complete yet: %s", waiting)
		if LacksQuorum(s) && len(s.Waiting) > 0 {
			f.remedy("; %s", n.majorityAdvice())
		}
	case "not a member":
		d.add(nodeOut, self, "the cluster was formed without this node: %s", s.Problem)
		return
	case "lost":
		d.add(nodeOut, self, "this node takes no part in consensus: %s", s.Problem).
			remedy("; it returns when a majority of the voters admits it; %s", n.majorityAdvice())
		return
	case "halted":
		d.add(nodeOut, self, "this node takes no part in consensus: %s", s.Problem)
		return
	}

	if n.RemovalWitness != "" {
		d.add(nodeRemoved, self, "this node was removed, and its cluster continues with other members, such as %s", n.RemovalWitness).
			remedy("; %s", resetAdvice(n.Status))
	}
	d.progress(n)
}

// progress adds why a node does not apply or write.
func (d *diagnosis) progress(n *Node) {
	s, self := n.Consensus, n.Status.Name
	add := func(k kind) *Finding { return d.add(k, self, consensusPrefix+"%s", s.Problem) }
	switch {
	case s.DiskFull:
		add(diskFull).remedy("; free some, and the node continues by itself")
	case s.Stalled > 0:
		add(nodeStalled)
	case isImpaired(s) && s.Behind > 0 && s.WriteWait == 0:
		add(nodeBehind)
	case isImpaired(s):
		add(writesStuck)
	case s.Problem != "":
		add(consensusFault)
	}

	if n.StuckTo != "" {
		d.add(writesStuck, self, "writes were stuck, and large packets still do not reach the leader %s", n.StuckTo).
			remedy(": check the MTU of that path")
	}
}

// isGone reports whether gossip misses a voter.
func (n *Node) isGone(name string) bool {
	return slices.Contains(n.List.Gone, name) || slices.ContainsFunc(n.Missing, func(p MissingPeer) bool { return p.Name == name })
}

// isDown reports whether a voter does not help the quorum, as far as this node knows.
func (n *Node) isDown(m kithtype.ConsensusMember) bool {
	return n.isGone(m.Name) || !m.Connected || isStuck(m)
}

// mayBeStarting reports whether a voter that seems down may only have started later than this node.
func (n *Node) mayBeStarting(name string) bool {
	hasEnded := func(p MissingPeer) bool { return p.Name == name && p.Status != 0 }
	return n.JustStarted && slices.Contains(Voters(n.Consensus), name) &&
		!slices.Contains(n.List.Gone, name) && !slices.ContainsFunc(n.Missing, hasEnded)
}

// leadership adds a finding if there is no leader, or if the next failure stops writes. A stalled node
// adds nothing, because its information is out of date.
func (d *diagnosis) leadership(n *Node) {
	s := n.Consensus
	if s.State == "stalled" || !slices.Contains(takingPart, s.State) {
		return
	}

	var down []string
	voters, alive := 0, 0
	for _, m := range s.Members {
		if !m.Voter {
			continue
		}

		voters++
		if !n.isGone(m.Name) {
			alive++
		}
		if n.isDown(m) && !n.mayBeStarting(m.Name) {
			down = append(down, m.Name)
		}
	}

	switch {
	case s.Leader == "" && 2*alive > voters && len(down) > 0:
		d.add(noLeader, "",
			"there is no leader: writes wait; a majority of the voters is alive, but this node does not hear from %s",
			strings.Join(down, ", ")).
			remedy(": if that lasts, `kith doctor` finds the cause")
	case s.Leader == "" && 2*alive > voters:
		d.add(noLeader, "", "there is no leader: writes wait; the voters are alive, so an election should end within seconds").
			remedy(": if not, `kith doctor` finds the cause")
	case s.Leader == "":
		d.add(noLeader, "", "there is no leader: writes wait until a majority of the voters is available").
			remedy("; %s", n.majorityAdvice())
	case len(down) > (voters-1)/2: // the leader has a majority, so the fault is here
		d.add(quorumAtRisk, "", "this node does not hear from the voters %s", strings.Join(down, ", ")).
			remedy(": `kith doctor` finds the cause")
	case len(down) > 0 && len(down) == (voters-1)/2:
		d.add(quorumAtRisk, "", "voters down: %s; if one more fails, writes stop", strings.Join(down, ", "))
	}
}
