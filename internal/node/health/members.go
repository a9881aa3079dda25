package health

import (
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/raft/consensus/planner"
	"github.com/kith-go/kith/kithtype"
)

var (
	// The leader waits before it changes the members.
	changeWaits = kind{"change-waits", warning, aboutQuorum, 0}
	// Crash detection is off, because a live node was taken for crashed.
	refusalsForged = kind{"refusals-forged", warning, aboutQuorum, 0}
	// A crash of some nodes would not be detected, so a takeover takes the session's TTL.
	crashUndetectable = kind{"crash-undetectable", notice, aboutQuorum, 0}
	// Sessions stretch because of a slow node, so a takeover after a silent failure takes longer.
	sessionStretched = kind{"session-stretched", notice, aboutQuorum, 0}
	// A member answers the leader, and stores nothing.
	memberStuck = kind{"member-stuck", problem, aboutMembers, unhealthy}
	// A member stores writes seconds after the majority.
	memberLags = kind{"member-lags", warning, aboutMembers, 0}
	// A learner or an observer reaches a voter, and not the leader.
	nodeStranded = kind{"node-stranded", problem, aboutMembers, unhealthy}
)

// minFailing is how long a member must be stuck to be reported. A new leader needs a moment to
// assess the members.
const minFailing = 2 * time.Second

func isStuck(m kithtype.ConsensusMember) bool { return m.Verdict == "stuck" && m.Failing >= minFailing }

// members reports what the leader and the voters know about the other nodes.
func (d *diagnosis) members() {
	c := d.bestInformed().Consensus
	for _, p := range c.Pending {
		if p != planner.NewLeader { // the rules on the quorum report a leader that cannot commit
			d.add(changeWaits, "", "the leader waits before it changes the members").because(p)
		}
	}

	if c.RefusalsForged {
		d.add(refusalsForged, "",
			"the locks of crashed nodes are free only after a time-out, because something has refused "+
				"connections in the name of a live node").
			remedy("look for a proxy between the nodes, or firewall rules that reject with TCP resets; list the rules with").run("nft list ruleset")
	}

	d.undetectableCrashes()
	d.stretchedSessions()
	d.verdicts(c)
	d.stranded()
}

// undetectableCrashes adds one notice for each reason why crashes of some nodes would not be detected.
func (d *diagnosis) undetectableCrashes() {
	names := make(map[string][]string) // by reason
	for _, n := range d.nodes {
		for name, reason := range n.Consensus.UndetectableCrashes {
			names[reason] = append(names[reason], name)
		}
	}

	for _, reason := range slices.Sorted(maps.Keys(names)) {
		slices.Sort(names[reason])
		d.add(crashUndetectable, "", "a crash of %s cannot be detected, so a takeover then takes the session's TTL",
			phrase.Some(slices.Compact(names[reason]))).
			because(reason)
	}
}

// stretchedSessions adds one notice for each node that makes sessions stretch.
func (d *diagnosis) stretchedSessions() {
	holders, causes := make(map[string][]string), make(map[string]string)
	for _, n := range d.nodes {
		if by := n.Consensus.StretchedBy; by != "" {
			holders[by], causes[by] = append(holders[by], n.Status.Name), n.Consensus.StretchCause
		}
	}

	for _, by := range slices.Sorted(maps.Keys(holders)) {
		slices.Sort(holders[by])
		d.add(sessionStretched, by, "a takeover after a silent failure of %s takes longer, because sessions stretch for %s",
			phrase.Some(holders[by]), by).
			because(causes[by])
	}
}

// verdicts reports the members that answer the leader but do not keep up.
func (d *diagnosis) verdicts(c *kithtype.ConsensusStatus) {
	for _, m := range c.Members {
		switch {
		case isStuck(m):
			d.add(memberStuck, m.Name, "%s answers the leader and stores nothing", m.Name).because(m.Cause)
		case m.Verdict == "lags" && m.SnapshotTotal == 0 && !d.isLate(m.Name) && !d.isLate(c.Leader):
			d.add(memberLags, m.Name, "%s stores writes seconds after the majority", m.Name).
				remedy("if that lasts, check its disk, and its link to the leader")
		}
	}
}

// stranded reports the learners and observers that reach a voter, but not the leader.
func (d *diagnosis) stranded() {
	var names []string
	for _, n := range d.nodes {
		names = append(names, n.Consensus.Stranded...)
	}
	slices.Sort(names)
	names = slices.Compact(names)

	if leader := d.bestInformed().Consensus.Leader; leader != "" && len(names) > 0 {
		d.add(nodeStranded, only(names), "%s can reach a voter, but not the leader %s", phrase.Some(names), leader).
			blame(names...).
			remedy("repair that link, or transfer leadership")
	}
}
