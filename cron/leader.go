package cron

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/api/detach"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kv"
)

const (
	// retryDelay is the time between attempts of anything that fails.
	retryDelay = time.Second
	// maxSleep is how late a change of the clock may be noticed.
	maxSleep = time.Minute
	// keepStatus is how long the status of a job outlives its next fire time, at least.
	keepStatus = 24 * time.Hour
	// stopGrace is how long a leader may still write after its schedule was stopped.
	stopGrace = 2 * time.Second
)

// leader makes the calls of a job.
type leader struct {
	*job
	owner *Schedule
	store store
	lease *time.Timer // set only for a stand-in; ends the term when it fires

	// term is the context of writes, and ends before another node can lead. calls is its child.
	term, calls context.Context
	cancelCalls context.CancelFunc
	resign      context.CancelFunc // ends the term
	close       func()

	// staying ends when the leader must hand the job over: the schedule or the node drains.
	staying context.Context

	record   record
	since    time.Time   // when this leader took over, by the job's clock
	active   []time.Time // fire times of the calls in progress
	finished chan callEnd
	previous *Run // record.Last before the last claim
	paused   bool // see reportPause
}

// newLeader returns a leader whose term ends with held. Call close after use.
func (s *Schedule) newLeader(held context.Context, j *job) *leader {
	l := &leader{
		job:      j,
		owner:    s,
		staying:  s.scheduling,
		store:    store{keys: s.node.KV(), key: Prefix + j.name, writes: s.writes},
		finished: make(chan callEnd),
	}
	l.term, l.resign = context.WithCancel(held)

	l.calls, l.cancelCalls = context.WithCancel(l.term)
	stopped := make(chan struct{})
	forget := context.AfterFunc(s.ctx, func() {
		defer close(stopped)
		l.cancelCalls()
		wakeup.Sleep(l.term, stopGrace)
		l.resign()
	})
	l.close = func() {
		l.resign()
		if !forget() {
			<-stopped
		}
	}
	return l
}

// lead makes the calls until scheduling or the term ends, and waits for the last calls. A stand-in
// returns as soon as it has no call in progress.
func (l *leader) lead(scheduling context.Context) error {
	leading, stop := context.WithCancel(scheduling)
	defer stop()
	defer context.AfterFunc(l.term, stop)()
	defer context.AfterFunc(l.staying, stop)()

	if err := l.takeOver(leading); err != nil {
		return err
	}

	var err error
	for leading.Err() == nil && l.term.Err() == nil {
		var pause time.Duration
		pause, err = l.fireDue()
		if l.isStandIn() && (err != nil || len(l.active) == 0) {
			break
		}
		if err != nil && l.term.Err() == nil {
			l.log.Warn("cannot claim a fire time; trying again", "job", l.name, "error", err)
		}
		l.wait(leading.Done(), pause)
	}
	l.awaitCalls()

	if scheduling.Err() != nil && l.owner.scheduling.Err() == nil { // the job was removed from the crontab
		l.record.Next = time.Time{}
		l.saveResult()
	}
	return err
}

// awaitCalls waits for the calls in progress. While it hands the job over, it leaves detached calls
// to the next leader.
func (l *leader) awaitCalls() {
	var detached time.Time // from then on the calls continue without this leader
	for len(l.active) > 0 {
		if l.staying.Err() == nil {
			l.wait(l.staying.Done(), maxSleep)
			continue
		}

		switch {
		case l.calls.Err() != nil || !l.allRegistered():
			detached = time.Time{}
		case detached.IsZero():
			detached = time.Now().Add(detach.RegisterTimeout)
		case !time.Now().Before(detached):
			l.cancelCalls()
		}
		l.wait(nil, retryDelay)
		l.deferDue()
	}
}

// deferDue leaves the fire times that have passed during a drain to the next leader, if the running
// calls are no reason to skip them.
func (l *leader) deferDue() {
	r := &l.record
	if due, _ := l.times.due(r.Claimed, l.clock(), l.catchUp); l.overlap && due.After(r.Deferred) {
		r.Deferred = due
		_ = l.save() // the next write repeats it
	}
}

// wait returns after a pause, the end of a call, or when done is closed.
func (l *leader) wait(done <-chan struct{}, pause time.Duration) {
	if l.isStandIn() {
		pause = min(pause, leaseRenewal)
	}

	select {
	case <-time.After(pause):
		if l.isStandIn() {
			_ = l.save() // without a renewal, the lease ends the term
		}
	case end := <-l.finished:
		l.finish(end)
	case <-done:
	}
}

// takeOver continues where the last leader has stopped.
func (l *leader) takeOver(ctx context.Context) error {
	found, revision, err := l.readUnleased(ctx)
	if err == nil && l.isStandIn() {
		err = l.checkNoMembers(math.MaxUint64)
	}
	if err != nil {
		return err
	}

	l.record, l.since = found, l.clock()
	r := &l.record
	changed := r.Schedule != l.schedule || r.Next.IsZero() // Next is zero if the job was removed for a while
	fromBackup := !r.Claimed.IsZero() && isRestored(r.Claimed, l.store.revision, revision)
	restored := fromBackup && !l.atLeastOnce
	if fromBackup || changed && !r.Claimed.IsZero() { // the record does not show which calls were due and made
		r.ignoreMissed(l.since)
		r.Deferred = time.Time{}
	}
	if changed && !r.Claimed.IsZero() && r.Claimed.Before(l.added) {
		r.Claimed = l.added // fire times before the job was added are not missed
	}
	if due, _ := l.due(l.since); restored && !due.IsZero() {
		l.log.Warn("fire time not caught up: the call may have been made before the restore", "job", l.name, "time", due)
		r.Claimed = l.since
	}

	interrupted := r.Last.Running() || r.Leased || len(r.Unfinished) > 0
	repeats, err := l.inheritCalls(ctx)
	if err != nil {
		return err
	}
	r.Name, r.Schedule, r.Function, r.Leader = l.name, l.schedule, l.function, l.owner.node.Name()
	r.Delay = l.delay
	_, r.Next = l.due(l.since)
	if l.isStandIn() && !changed && !restored && !interrupted {
		return nil // stand-ins look at the job often, and write only what is new
	}
	return l.begin(repeats, true)
}

// isRestored reports whether a record was written before the cluster was restored or recovered.
// Such a record may lack fire times that the former cluster has dealt with.
//
// Such a cluster continues its revisions with the time in microseconds, and no cluster makes a
// million changes per second (S19). So the revision, read as a time, is never much later than the
// last restore. Millions of changes can make a record of the first seconds after a restore seem
// older; then a new leader does not catch up.
func isRestored(claimed time.Time, written, current kv.Revision) bool {
	const leastJump = 1_000_000
	return current-written > leastJump && time.UnixMicro(int64(current)).After(claimed)
}

// inheritCalls deals with the calls that the last leader had in progress, and returns the calls to
// wait for or to repeat.
func (l *leader) inheritCalls(ctx context.Context) (runs []Run, err error) {
	r := &l.record
	if !l.atLeastOnce {
		r.Unfinished = nil
		if !r.Last.Running() {
			return nil, nil
		}

		detached, err := l.detachable(r.Last.FireTime).Registered(ctx, l.store.keys)
		if detached {
			return []Run{*r.Last}, nil
		}
		if err == nil {
			r.Last.Error = fmt.Sprintf("unknown: %s stopped during the call", r.Leader)
			l.logFailure(*r.Last)
		}
		return nil, err
	}

	if r.Last.Running() && !slices.ContainsFunc(r.Unfinished, r.Last.FireTime.Equal) {
		r.Unfinished = append(r.Unfinished, r.Last.FireTime)
	}
	for _, fireTime := range r.Unfinished {
		runs = append(runs, Run{FireTime: fireTime, Started: l.now().UTC()})
	}
	return runs, nil
}

// due returns the fire time to claim now, if there is one, and the next fire time.
func (l *leader) due(now time.Time) (due, next time.Time) {
	if last := l.record.Claimed; last.IsZero() || last.Sub(now) > l.catchUp { // a new job, or clocks were corrected
		l.record.Claimed, l.record.Deferred = now, time.Time{}
	}

	first := l.times.next(later(l.record.Claimed, now.Add(-l.catchUp)))
	if l.overlap && !first.IsZero() && !first.After(l.record.Deferred) && !first.After(now) {
		return first, l.times.next(first)
	}
	return l.times.due(l.record.Claimed, now, l.catchUp)
}

// fireDue deals with the fire time that is due, if there is one, and returns when to look again.
func (l *leader) fireDue() (pause time.Duration, err error) {
	now := l.clock()
	due, next := l.due(now)
	busy := len(l.active) > 0 && !l.overlap
	waits := busy && due.Before(l.since) // wait for a repeated call instead of skipping

	before := l.record
	missed := l.noteMissed(due, now)
	if !due.IsZero() && !waits {
		err = l.fire(due, next, busy)
	} else if missed {
		l.record.Next = next
		err = l.save()
	}

	if err != nil {
		l.record = before
	} else if missed {
		l.log.Warn("fire time missed: no node could make the call in time", "job", l.name, "time", l.record.Missed,
			"until", now.UTC(), "catch_up", l.catchUp)
	}

	l.reportPause(next)

	pause = maxSleep
	if err != nil {
		pause = retryDelay
	}
	if !next.IsZero() {
		pause = min(pause, next.Sub(l.clock()))
	}
	return pause, err
}

// reportPause reports a job that omits the fire times before next, because a clock that was ahead
// has claimed them. Making those calls could run a fire time twice.
func (l *leader) reportPause(next time.Time) {
	now, was := l.clock(), l.paused
	l.paused = l.record.Claimed.Sub(now) > maxSleep && l.times.next(now).Before(next)

	if l.paused {
		l.owner.problems.set(l.job, "job %s makes no call until %s, because a clock was ahead or this one is behind: "+
			"check the clocks; to run the job sooner, give it another name", l.name, next.Add(l.delay).UTC().Format(time.RFC3339))
	} else if was {
		l.owner.problems.clear(l.job)
	}
}

// fire claims a fire time, and begins the call unless skip is set.
func (l *leader) fire(due, next time.Time, skip bool) error {
	before := l.record
	l.record.Claimed, l.record.Next = due, next

	var runs []Run
	if skip {
		l.record.Skipped = due
	} else {
		runs = []Run{{FireTime: due, Started: l.now().UTC()}}
		if l.atLeastOnce {
			l.record.Unfinished = append(slices.Clip(before.Unfinished), due)
		}
	}

	written := l.store.revision
	if err := l.begin(runs, false); err != nil {
		l.record = before
		if l.store.revision != written { // the claim of a stand-in does not count
			_ = l.save()
		}
		return err
	}

	if skip {
		l.log.Warn("fire time skipped: the last call is still in progress", "job", l.name, "time", due)
	} else {
		l.previous = before.Last
	}
	return nil
}

// begin saves the record with these calls in progress, and then begins them.
func (l *leader) begin(runs []Run, repeated bool) error {
	before := len(l.active)
	for _, run := range runs {
		l.active = append(l.active, run.FireTime)
		if last := l.record.Last; !repeated || last == nil || last.FireTime.Equal(run.FireTime) {
			l.record.Last = &run
		}
	}

	err := l.save()
	if err == nil && len(runs) > 0 {
		err = l.confirmClaim()
	}
	if err != nil {
		l.active = l.active[:before]
		return err
	}

	for _, run := range runs {
		go func() { l.finished <- l.call(run, repeated) }()
	}
	return nil
}

// finish records the end of a call.
func (l *leader) finish(end callEnd) {
	i := slices.IndexFunc(l.active, end.FireTime.Equal)
	l.active = slices.Delete(l.active, i, i+1)

	r := &l.record
	latest := r.Last != nil && r.Last.FireTime.Equal(end.FireTime) // else a later one has begun

	switch {
	case end.canceled && l.atLeastOnce: // the call stays in progress, so the next leader repeats it
	case end.canceled && end.remote: // the next leader finds out whether it continues
	case end.canceled && !end.sent && latest: // the next leader catches it up
		r.Claimed, r.Last = end.FireTime.Add(-time.Nanosecond), l.previous
	default:
		if end.Error != "" {
			l.logFailure(end.Run)
		}
		r.Unfinished = slices.DeleteFunc(r.Unfinished, end.FireTime.Equal)
		if latest {
			r.Last = &end.Run
		}
	}
	l.saveResult()
}

func (l *leader) logFailure(run Run) {
	l.log.Warn("scheduled call failed", "job", l.name, "time", run.FireTime, "error", run.Error)
}

// saveResult saves the record, and retries until that succeeds. If the term ends first, the next
// leader records that the outcome is unknown.
func (l *leader) saveResult() {
	for l.term.Err() == nil {
		err := l.save()
		if err == nil || l.term.Err() != nil {
			return
		}
		l.log.Warn("cannot record a result; trying again", "job", l.name, "error", err)
		wakeup.Sleep(l.term, retryDelay)
	}
}

// save writes the record. It ends the term if another node may lead, or if the write may still take
// effect and so overwrite a later write.
func (l *leader) save() error {
	lifetime := max(keepStatus, l.catchUp)
	if next := l.record.Next; !next.IsZero() {
		lifetime += max(0, next.Sub(l.clock()))
	}
	l.record.Leased = l.isStandIn() && len(l.active) > 0

	sent := time.Now()
	err := l.store.write(l.term, l.record, lifetime)
	switch {
	case err == nil:
		l.owner.problems.clear(l.job)
	case errors.Is(err, errNoRoom) && l.isStandIn():
		l.owner.problems.set(l.job, "job %s is not scheduled: no session or slot is free, and %v", l.name, err)
	case errors.Is(err, errNoRoom):
		// Without a record, the next leader treats the job as new and repeats no fire time.
		l.owner.problems.set(l.job, "job %s runs, but cannot catch up or repeat calls: %v", l.name, err)
		err = l.store.remove(l.term)
	}

	_, conflict := errors.AsType[*kv.ConflictError](err)
	switch {
	case conflict, errors.Is(err, kv.ErrNotHeld), outcome.Of(err) == outcome.Unknown:
		l.resign()
	case err == nil && l.isStandIn():
		l.lease.Reset(leaseUsable - time.Since(sent))
	}
	return err
}
