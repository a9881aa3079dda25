package consensus

import (
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3/tracker"

	"github.com/kith-go/kith/internal/raft/consensus/planner"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// controlTicks is the time between two looks at the configuration: 100 ms. A new node needs two of
// them to become a voter.
const controlTicks = 2

// maxPromotionLag is how many entries a learner may lack when it becomes a voter.
const maxPromotionLag = 500

const awaitsMajority = "a majority must agree on a change of the voters or learners"

// controlMembers makes the next change if one is due. It is called on each tick.
func (l *leader) controlMembers() {
	if l.store.wal == nil {
		l.pending = nil
		return
	}

	if !l.termCommitted {
		return
	}
	joint := len(l.conf.GetVotersOutgoing()) > 0
	if joint {
		l.pending = []string{"the voters are changing; until this is complete, writes also need a majority of the former voters"}
	}

	if l.tick%controlTicks != 0 {
		return
	}
	l.choosePaced()
	l.continueTrials()
	input := l.plannerInput()
	l.observeMembers(input.Members)
	if joint { // raft ends a joint change when it applies an entry
		if l.inFlight == 0 {
			l.proposeEntry(nil)
		}
		return
	}

	if l.store.proposedConfChange() {
		l.pending = []string{awaitsMajority}
		return
	}
	cluster := l.machine.Cluster()
	next := planner.Next(input)
	l.pending = append(next.Reasons, l.failedTrials()...)
	switch {
	case next.HandOver:
		if !l.transferLeadership(next.Successor) {
			l.pending = append(l.pending, "this leader is to leave, and no other voter answers")
		}
	case next.Change == nil:
	case input.HasZones() && !l.passTrials(next.Change.Voters):
	default:
		l.pending = append(l.pending, awaitsMajority)
		next.Change.Expected = cluster.GetConfiguration().GetIndex()
		if err := l.member.node.ProposeConfChange(encodeConfChange(next.Change)); err != nil {
			l.log.Debug("raft refused a configuration change", "error", err)
		}
	}
}

// plannerInput returns what this leader knows about the members.
func (l *leader) plannerInput() planner.Cluster {
	cluster := l.machine.Cluster()
	return planner.Cluster{
		Self:         l.id,
		Peers:        cluster.GetPeers(),
		Members:      l.candidates(cluster),
		ReplaceAfter: l.cfg.ReplaceAfter,
	}
}

// proposedConfChange reports whether the log has a configuration change that is not applied yet.
func (s *store) proposedConfChange() bool {
	if s.applied == s.lastIndex() {
		return false
	}
	entries, err := s.storage.Entries(s.applied+1, s.lastIndex()+1, math.MaxUint64)
	return err == nil && slices.ContainsFunc(entries, isConfChange)
}

func (l *leader) candidates(c *statepb.Cluster) []planner.Member {
	progress := l.progress()
	var all []planner.Member
	for _, mb := range c.GetMembers() {
		candidate := planner.Member{ID: mb.GetRaftId(), Name: mb.GetName(), PID: mb.GetPid()}
		zone, known := l.zone(mb.GetName())
		candidate.Zone, candidate.ZoneUnknown = zone, !known

		p, takesPart := progress[candidate.ID]
		switch {
		case takesPart && p.IsLearner:
			candidate.Role = planner.Learner
		case takesPart:
			candidate.Role = planner.Voter
		}
		if candidate.ID == l.id {
			candidate.Active, candidate.CaughtUp, candidate.Stopping = true, true, l.member.settling.stopping
		} else if other := l.follower(candidate.ID); other != nil {
			candidate.Active = other.contact.connected && (!takesPart || l.isActive(other))
			candidate.CaughtUp = p.State == tracker.StateReplicate && p.Match+maxPromotionLag >= l.store.lastIndex()
			candidate.Silent = time.Duration(l.tick-max(other.heard, l.ledSince)) * tickInterval
			candidate.Stopping = l.member.settling.isStopping(other.peer)
			candidate.Impaired, candidate.Probation = l.isImpaired(other), other.history.Probation(l.member.links.now)
		}
		all = append(all, candidate)
	}
	return all
}
