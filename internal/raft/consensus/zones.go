package consensus

import (
	"slices"

	"github.com/kith-go/kith/internal/raft/consensus/planner"
)

// zone returns the zone of a node, and false if that is not known yet.
func (c *core) zone(name string) (zone string, known bool) {
	if c.cfg.Zone == nil {
		return "", true
	}
	return c.cfg.Zone(name)
}

// observeMembers continues the histories of the other members.
func (l *leader) observeMembers(members []planner.Member) {
	for _, m := range members {
		if f := l.follower(m.ID); f != nil {
			f.history.Observe(l.member.links.now, m.Active && !m.Stopping && !m.Impaired, f.contact.incarnation)
		}
	}
}

// isImpaired reports whether a member is known not to do its part, even if it answers (S21).
func (l *leader) isImpaired(f *follower) bool {
	if l.votes(f.GetRaftId()) {
		return !l.member.links.answers(f.peer)
	}
	return f.trial.fault != ""
}

// failedTrials says which learners get no vote, and why.
func (l *leader) failedTrials() (reasons []string) {
	for id, f := range l.followers {
		if f.trial.fault != "" {
			reasons = append(reasons, l.name(id)+" gets no vote while "+f.trial.fault)
		}
	}
	slices.Sort(reasons)
	return reasons
}
