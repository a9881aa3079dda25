package consensus

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/raft/v3/tracker"

	"github.com/kith-go/kith/internal/net/link"
)

// A learner can answer heartbeats and have an idle log, and yet be useless as a voter: its disk
// hangs, or large packets to it are lost (S21). Zones make the leader prefer certain learners, and
// take votes from voters that work. So in a cluster with zones, a learner gets a vote only after a
// trial: it must store a new entry, and answer a large probe. One that fails counts as impaired
// until it passes a later trial.

// trialPause is how long the result of a trial counts.
const trialPause = 5 * time.Second

// trial is the latest trial of a learner. It belongs to the Raft loop.
type trial struct {
	running  bool
	index    uint64        // the entry that it must store
	deadline time.Duration // for that, by links.now
	probing  bool
	probeErr error

	expires time.Duration // the result, 0 if there is none
	fault   string        // why it has failed, "" if it has passed
}

// passTrials reports whether all these learners have just passed a trial. It begins those that are
// missing.
func (l *leader) passTrials(ids []uint64) bool {
	passed := true
	for _, id := range ids {
		f := l.follower(id)
		if f != nil && (f.trial.fault != "" || l.member.links.now >= f.trial.expires) {
			l.beginTrial(f)
			l.pending = append(l.pending, l.name(id)+" must show that it works before it votes")
			passed = false
		}
	}
	return passed
}

func (l *leader) beginTrial(f *follower) {
	t := &f.trial
	if t.running {
		return
	}

	timeout := largeProbeTimeout + 5*l.member.timing.round()
	t.running, t.probing = true, true
	t.index, t.deadline = l.store.lastIndex()+1, l.member.links.now+timeout
	l.proposeTrialEntry(t)

	member, addr := f.Member, f.contact.addr
	l.wg.Go(func() {
		ctx, cancel := context.WithTimeout(l.ctx, timeout)
		defer cancel()

		_, _, err := l.cfg.Dial(ctx, member, addr, link.LargeProbe)
		l.inbox.do(func() { t.probing, t.probeErr = false, err })
	})
}

// proposeTrialEntry writes the entry of a trial, unless other writes will.
func (l *leader) proposeTrialEntry(t *trial) {
	if l.inFlight == 0 && l.store.lastIndex() < t.index {
		l.proposeEntry(nil)
	}
}

// continueTrials ends the trials that have a result, and repeats those that have failed.
func (l *leader) continueTrials() {
	var progress map[uint64]tracker.Progress
	for id, f := range l.followers {
		if !f.trial.running && f.trial.fault == "" {
			continue
		}

		if progress == nil {
			progress = l.progress()
		}
		l.continueTrial(f, progress[id].Match)
	}
}

func (l *leader) continueTrial(f *follower, match uint64) {
	t, now := &f.trial, l.member.links.now
	switch {
	case !t.probing && (l.votes(f.GetRaftId()) || !f.contact.connected):
		*t = trial{}
		return
	case !t.running:
		if t.fault != "" && now >= t.expires {
			l.beginTrial(f)
		}
		return
	case t.probing || t.probeErr == nil && match < t.index && now < t.deadline:
		l.proposeTrialEntry(t)
		return
	}

	var fault string
	switch {
	case t.probeErr != nil:
		fault = fmt.Sprintf("it does not answer large packets from the leader: check the MTU of that path (%v)", t.probeErr)
	case match < t.index:
		fault = "it does not store new entries in time: check its disk"
	}
	if fault != "" && t.fault == "" {
		l.log.Warn("a learner gets no vote", "learner", f.GetName(), "reason", fault)
	}
	t.running, t.expires, t.fault = false, now+trialPause, fault
}
