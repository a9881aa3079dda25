package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/shard/internal/record"
)

// roster lists the workers that a new plan would have at one moment, and compares them with the
// workers of the current plan.
type roster struct {
	members []record.Member
	all     []candidate // the same workers, in the form that an assigner takes
	kept    []candidate // the candidates that are also in the current plan
	lost    bool        // the current plan has a worker that is not in r.members

	// joinsAt is when a plan is due for the first new worker in r.members, or zero if none is new.
	joinsAt time.Time
	// A node is flapping if it keeps losing workers. A new worker on such a node must wait before it
	// is included. admitsAt is when the next of these waits ends, or zero if no worker is waiting.
	admitsAt time.Time
}

func newRoster(v *View, f Facts, now time.Time) (r roster) {
	planned := v.plan.WorkerIDs()

	var willing []record.Member
	for _, w := range v.members {
		if !v.wantsShards(w) || w.ID == v.self && f.Leaving {
			continue
		}

		willing = append(willing, w)
		if at := w.Seen.Add(f.Flaps.Delay(w.Node, w.Seen)); planned[w.ID] || !now.Before(at) {
			r.members = append(r.members, w)
		} else {
			r.admitsAt = Earliest(r.admitsAt, at)
		}
	}
	if !slices.ContainsFunc(r.members, v.isGood) { // a worker on a flapping node is better than no worker
		r.members, r.admitsAt = willing, time.Time{}
	}

	for _, w := range r.members {
		c := newCandidate(v, w, f.Zones[w.Node])
		r.all = append(r.all, c)
		if planned[w.ID] {
			r.kept = append(r.kept, c)
		} else if r.joinsAt.IsZero() {
			r.joinsAt = Extend(w.Seen.Add(settleTime), late.RoundTrip*f.Delay, now)
		}
	}
	r.lost = len(r.kept) < len(planned)
	return r
}

func newCandidate(v *View, w record.Member, zone string) candidate {
	c := candidate{
		id:       w.ID,
		run:      w.Run,
		node:     w.Node,
		zone:     zone,
		weight:   w.Weight,
		limit:    w.Max,
		standing: v.Standing(w),
		lends:    v.drained[w.Node],
		failed:   w.Failed,
		slow:     w.Slow,
		took:     w.Took,
	}
	if c.standing == record.Failing {
		c.trial, c.blamed = w.Trial, w.Blamed
	}
	return c
}

// waitsUntil returns the next time at which a new worker has waited long enough for a plan, or zero
// if no worker is waiting.
func (r roster) waitsUntil(now time.Time) time.Time {
	return Earliest(r.admitsAt, upcoming(r.joinsAt, now))
}

// shortage says why a starting set must wait for more workers, or returns "" if the set need not
// wait. It also returns when the wait ends, or zero if the wait has no time limit.
func (r roster) shortage(f Facts, now time.Time) (why string, until time.Time) {
	wanted := 0
	for _, w := range r.members {
		wanted = max(wanted, w.Min)
		if w.Resumes {
			until = Earliest(until, Extend(w.Seen.Add(resumeTime), late.Commit*f.Delay, now))
		}
	}
	if f.Last != nil {
		wanted = min(wanted, len(f.Last.WorkerIDs()))
	}

	if len(r.members) >= wanted || hasCome(until, now) {
		return "", time.Time{}
	}
	return fmt.Sprintf("the set starts with %s and has %d: start more, or lower MinWorkers (--min-workers)",
		phrase.Count(wanted, "worker"), len(r.members)), until
}
