package health

import (
	"cmp"
	"slices"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/kithtype"
)

var (
	// Writes, locks and elections wait.
	noLeader = kind{"no-leader", problem, aboutQuorum, unhealthy | unready}
	// The cluster has a leader, and a node has no contact with it.
	leaderUnreachable = kind{"leader-unreachable", problem, aboutNodes, unready}
	// If one more voter fails, writes stop. One that is paused or stalled counts as failed.
	quorumAtRisk = kind{"quorum-at-risk", warning, aboutQuorum, unhealthy}
	// Two voters do not reach each other.
	voterLinkDown = kind{"voter-link-down", warning, aboutQuorum, 0}
)

// takingPart lists the states of a node that takes part in consensus. The later a state is in the
// list, the more a node in that state knows about the voters.
var takingPart = []string{"stalled", "observer", "learner", "candidate", "follower", "leader"}

// lostQuorum reports a cluster without a leader. It runs before the rules that report each missing voter.
func (d *diagnosis) lostQuorum() {
	c := d.bestInformed().Consensus
	voters := Voters(c)
	if len(voters) == 0 || c.Leader != "" {
		return
	}

	empty := slices.DeleteFunc(slices.Clone(voters), func(name string) bool { return !d.report(name).hasLostState() })
	missing, impaired := d.absentVoters()
	absent := slices.Concat(missing, impaired)

	switch {
	case len(absent) == 0:
		d.add(noLeader, "", "there is no leader, although all voters answer").
			remedy("an election should end within seconds; if it does not, read the logs")
	case 2*len(empty) >= len(voters):
		d.add(noLeader, "", "there is no leader, because these voters run without their former state").
			blame(empty...).
			because(phrase.List(empty)).
			advise(d.once(advice{"unless they get it back, stop all nodes, and on the one with the newest state run", "kith recover"}))
	case 2*len(missing) < len(voters) && !d.majorityStopped():
		d.add(noLeader, "", "there is no leader, although a majority of the voters %s runs", phrase.List(voters)).
			blame(absent...).
			because(describeAbsent(missing, impaired))
	default:
		d.add(noLeader, "", "there is no leader, so writes wait for a majority of the %d voters", len(voters)).
			blame(absent...).
			because(describeAbsent(missing, impaired)).
			advise(d.once(d.majorityAdvice()).after("start them, or repair the network"))
	}
}

// quorum reports how many failures the cluster tolerates.
func (d *diagnosis) quorum() {
	c := d.bestInformed().Consensus
	voters := Voters(c)
	if len(voters) == 0 {
		return // the nodes say what they wait for
	}

	missing, impaired := d.absentVoters()
	absent := slices.Concat(missing, impaired)
	left := (len(voters)-1)/2 - len(absent)
	switch {
	case c.Leader == "": // see lostQuorum
	case len(absent) > 0 && left <= 0:
		d.add(quorumAtRisk, "", "%s; if one more voter fails, writes stop", describeAbsent(missing, impaired)).
			blame(absent...).
			remedy("start or repair %s; you can see the state of all voters with", phrase.List(absent)).run("kith peers explain")
	default:
		d.brokenVoterLink(voters, absent)
	}

	d.members()
	d.fine(aboutQuorum, "%s leads; voters: %s; %d of them may fail", c.Leader, phrase.List(voters), max(0, left))
	d.zones()
}

// absentVoters returns the voters that do not answer, and those that run without taking part.
func (d *diagnosis) absentVoters() (missing, impaired []string) {
	best := d.bestInformed()
	for _, m := range best.Consensus.Members {
		own := d.report(m.Name)
		isIt := func(p kithtype.MissingPeer) bool { return p.Name == m.Name }
		switch {
		case !m.Voter:
		case isStuck(m), own != nil && isImpaired(own.Consensus), !m.Connected && (own != nil || !d.fails(m.Name)):
			impaired = append(impaired, m.Name)
		case !m.Connected || own == nil && d.fails(m.Name) && slices.ContainsFunc(best.Status.Missing, isIt):
			missing = append(missing, m.Name)
		}
	}
	return missing, impaired
}

// brokenVoterLink reports two working voters that cannot reach each other. The cluster then depends
// on the voters that reach both.
func (d *diagnosis) brokenVoterLink(voters, absent []string) {
	counts := func(name string) bool { return slices.Contains(voters, name) && !slices.Contains(absent, name) }
	for i, n := range d.nodes {
		for _, p := range n.Peers {
			if v := (view{&d.nodes[i], p}); counts(v.origin()) && counts(v.Name) && (v.cutOff() || v.losesLarge()) && !hears(n, v.Name) {
				d.add(voterLinkDown, "",
					"the link between the voters %s and %s does not work, so fewer voters may fail before writes stop",
					v.origin(), v.Name).
					blame(v.origin(), v.Name)
				return
			}
		}
	}
}

// hears reports whether a node has a working Raft connection to a member.
func hears(n Report, name string) bool {
	return slices.ContainsFunc(n.Consensus.Members, func(m kithtype.ConsensusMember) bool { return m.Name == name && m.Connected })
}

// describeAbsent names the missing and impaired voters. It returns "" if there are none.
func describeAbsent(missing, impaired []string) string {
	switch {
	case len(impaired) > 0 && len(missing) > 0:
		return describeAbsent(missing, nil) + ", and " + describeAbsent(nil, impaired)
	case len(impaired) > 0:
		return are(impaired) + " running without taking part"
	case len(missing) > 0:
		return are(missing) + " not answering"
	}
	return ""
}

// leaderless reports the nodes that know of no leader although the cluster has one. It skips
// stalled nodes, which report their own problem.
func (d *diagnosis) leaderless() {
	leader := d.bestInformed().Consensus.Leader
	var names []string
	for _, n := range d.nodes {
		if c := n.Consensus; c.Leader == "" && c.State != "stalled" && slices.Contains(takingPart, c.State) {
			names = append(names, n.Status.Name)
		}
	}

	if leader != "" && len(names) > 0 {
		d.add(leaderUnreachable, only(names), "there is no contact with the leader on %s, so writes and locks wait there",
			phrase.Some(names)).
			blame(names...).
			remedy("check the network to %s", leader)
	}
}

// bestInformed returns the node that knows most about the voters: the latest leader, if it answers.
func (d *diagnosis) bestInformed() Report {
	return slices.MaxFunc(d.nodes, func(a, b Report) int {
		x, y := a.Consensus, b.Consensus
		return cmp.Or(
			cmp.Compare(slices.Index(takingPart, x.State), slices.Index(takingPart, y.State)),
			cmp.Compare(x.Term, y.Term),
			cmp.Compare(min(len(x.Leader), 1), min(len(y.Leader), 1)),
		)
	})
}

// hasLostState reports whether a node runs without a state. n may be nil.
func (n *Report) hasLostState() bool {
	return n != nil && n.Consensus != nil && n.Consensus.RaftID == 0 && slices.Contains([]string{"joining", "lost"}, n.Consensus.State)
}

// lacksQuorum reports whether no node knows a leader. If no node has sent a checkup, it decides by
// the ports that answer.
func (d *diagnosis) lacksQuorum() bool {
	return !slices.ContainsFunc(d.nodes, func(n Report) bool {
		if n.Consensus != nil {
			return !LacksQuorum(n.Consensus)
		}
		answering := slices.DeleteFunc(slices.Clone(n.Peers), func(p kithtype.PeerCheckup) bool { return p.Control.Failure != "" })
		return 2*len(answering) > len(n.Peers)
	})
}

// majorityAdvice returns the remedy for a majority that does not return.
func (d *diagnosis) majorityAdvice() advice {
	best := d.bestInformed().Status
	if slices.ContainsFunc(best.Findings, func(f kithtype.Finding) bool { return f.Code == nodeRemoved.code }) {
		return resetAdvice(best)
	}
	if d.has(func(f Finding) bool { return f.Code == movedOrCopied.code }) {
		return movedAdvice
	}
	if d.has(func(f Finding) bool { return f.Code == entryChanged.code }) {
		return changedAdvice
	}
	return recoverAdvice(d.majorityStopped())
}

// majorityStopped reports whether so many voters have certainly stopped, or lost their state, that
// the remaining voters are not a majority. If no node knows the voters, all peers count as voters.
func (d *diagnosis) majorityStopped() bool {
	var voters []string
	if first := d.nodes[0]; first.Consensus != nil {
		voters = Voters(d.bestInformed().Consensus)
	}
	if len(voters) == 0 {
		for _, p := range d.nodes[0].Peers {
			voters = append(voters, p.Name)
		}
	}

	stopped := 0
	for _, name := range voters {
		refuses := slices.ContainsFunc(d.triedBy(name), func(p kithtype.PeerCheckup) bool { return p.Control.Failure == FailureRefused })
		if own := d.report(name); own.hasLostState() || own == nil && refuses && d.fails(name) {
			stopped++
		}
	}
	return len(voters) > 0 && 2*stopped >= len(voters)
}

// fails reports whether no node has had an answer from any port of a peer.
func (d *diagnosis) fails(name string) bool {
	return !slices.ContainsFunc(d.triedBy(name), func(p kithtype.PeerCheckup) bool {
		return Answers(p.Control) || Answers(p.Packets) || Answers(p.Messages)
	})
}

// triedBy returns each node's result of probing a peer.
func (d *diagnosis) triedBy(name string) (all []kithtype.PeerCheckup) {
	for _, n := range d.nodes {
		if i := slices.IndexFunc(n.Peers, func(p kithtype.PeerCheckup) bool { return p.Name == name }); i >= 0 {
			all = append(all, n.Peers[i])
		}
	}
	return all
}
