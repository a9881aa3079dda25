package health

import (
	"cmp"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/phrase"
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

// consensus adds what keeps the node from taking part in consensus.
func (d *diagnosis) consensus(n *Node) {
	s, self := n.Consensus, n.Status.Name
	switch s.State {
	case "bootstrapping", "joining":
		waiting := cmp.Or(strings.Join(s.Waiting, "; "), "this node is about to take part")
		if odd := len(n.List.Odd); odd > 0 { // these come first, and have findings of their own
			waiting = strings.Join(append([]string{"the peers lists differ"}, s.Waiting[min(odd, len(s.Waiting)):]...), "; ")
		}
		f := d.add(clusterIncomplete, self, "the cluster is not complete yet").because(waiting).blame()
		if LacksQuorum(s) && len(s.Waiting) > 0 {
			f.advise(d.once(n.majorityAdvice()))
		}
	case "not a member":
		d.add(nodeOut, self, "the cluster was formed without this node").because(s.Problem)
		return
	case "lost":
		d.add(nodeOut, self, "this node takes no part in consensus").because(s.Problem).
			advise(d.once(n.majorityAdvice()).after("it returns when a majority of the voters admits it"))
		return
	case "halted":
		d.add(nodeOut, self, "this node takes no part in consensus").because(s.Problem)
		return
	}

	if n.RemovalWitness != "" {
		d.add(nodeRemoved, self, "this node was removed, and its cluster continues with other members, such as %s", n.RemovalWitness).
			advise(d.once(resetAdvice(n.Status)))
	}
	d.progress(n)
}

// progress adds why a node does not apply or write.
func (d *diagnosis) progress(n *Node) {
	s, self := n.Consensus, n.Status.Name
	switch {
	case s.DiskFull:
		d.add(diskFull, self, "this node cannot write its log").because(s.Problem).remedy("free some, and the node continues by itself")
	case s.Stalled > 0:
		d.add(nodeStalled, self, "this node is stalled").because(s.Problem)
	case isImpaired(s) && s.Behind > 0 && s.WriteWait == 0:
		d.add(nodeBehind, self, "this node does not keep up with the cluster").because(s.Problem)
	case isImpaired(s):
		d.add(writesStuck, self, "writes are stuck on this node").because(s.Problem)
	case s.Problem != "":
		d.add(consensusFault, self, "this node works despite a fault").because(s.Problem)
	}

	if n.StuckTo != "" {
		d.add(writesStuck, self, "writes were stuck, and large packets still do not reach the leader %s", n.StuckTo).
			remedy("check the MTU of that path")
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

// knowsVoters reports whether the node's information about the voters is current.
func (n *Node) knowsVoters() bool {
	return n.Consensus.State != "stalled" && slices.Contains(takingPart, n.Consensus.State)
}

// downVoters returns the voters that do not help the quorum, as far as this node knows.
func (n *Node) downVoters() (down []string) {
	for _, m := range n.Consensus.Members {
		if m.Voter && n.isDown(m) && !n.mayBeStarting(m.Name) {
			down = append(down, m.Name)
		}
	}
	return down
}

// lostLeader adds a finding if there is no leader.
func (d *diagnosis) lostLeader(n *Node) {
	if !n.knowsVoters() || n.Consensus.Leader != "" {
		return
	}

	voters, down := Voters(n.Consensus), n.downVoters()
	alive := slices.DeleteFunc(slices.Clone(voters), n.isGone)

	f := d.add(noLeader, "", "there is no leader, so writes wait").blame(down...)
	switch {
	case 2*len(alive) <= len(voters):
		f.because("a majority of the voters is not available").advise(d.once(n.majorityAdvice()))
	case len(down) > 0:
		f.because("a majority of the voters is alive, but this node does not hear from " + phrase.List(down)).
			remedy("if that lasts, find the cause with").run("kith doctor")
	default:
		f.because("the voters are alive, so an election should end within seconds").
			remedy("if it does not, find the cause with").run("kith doctor")
	}
}

// votersDown adds a finding if the next failure stops writes.
func (d *diagnosis) votersDown(n *Node) {
	if !n.knowsVoters() || n.Consensus.Leader == "" {
		return
	}

	switch down, spare := n.downVoters(), (len(Voters(n.Consensus))-1)/2; {
	case len(down) > spare: // either the leader has a majority and the fault is here, or it is about to step down
		d.add(quorumAtRisk, "", "this node does not hear from the voters %s", phrase.List(down)).
			blame(down...).
			remedy("find the cause with").run("kith doctor")
	case len(down) > 0 && len(down) == spare:
		d.add(quorumAtRisk, "", "%s down; if one more voter fails, writes stop", are(down)).blame(down...)
	}
}

// are returns "alpha is" or "alpha and bravo are".
func are(names []string) string {
	if len(names) == 1 {
		return names[0] + " is"
	}
	return phrase.Some(names) + " are"
}
