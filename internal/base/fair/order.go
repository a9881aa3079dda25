package fair

import (
	"sort"
	"time"
)

const (
	// minWasted is how many calls must have run in vain before Order passes over any call. Fewer
	// wasted calls may come from a few impatient callers, and say nothing about the other callers.
	minWasted = 3
	// The last trialPeriods of every trialEvery periods have no reserve. A trial needs two periods,
	// because calls that were passed over earlier still give up during the first.
	trialPeriods, trialEvery = 2, 12
)

// Order decides which call of a queue is next. Normally that is the oldest. But if the queue's
// delay exceeds the callers' timeouts, the oldest caller is about to give up, and all work would be
// for callers that have gone. Order then passes over old calls, and picks the oldest call that
// still has enough time. It learns the timeouts from callers that give up, because many HTTP
// clients send no deadline.
//
// A call has enough time if its remaining time covers the duration of a recent call, plus a reserve
// for slower calls and for the reply's way back. If the share p of calls was passed over and lost,
// the reserve is p times the callers' timeout. Under heavy overload, new calls are therefore served
// almost at once.
//
// The reserve must not itself keep the losses going. By Little's law, if a fixed number of callers
// lose the share p of their calls, the other calls wait less by p/(1-p) times the timeout, which is
// more than the reserve. So the losses shrink whenever serving in arrival order would meet the
// callers' timeout. That holds only on average, and calls may end in batches, so Order also makes
// trials without a reserve.
//
// The zero value serves the oldest call. An Order is not safe for concurrent use.
type Order struct {
	runs     [3]time.Duration // durations of the last answered calls
	answered time.Time        // the latest arrival time of any answered call
	overload overload
}

// overload describes a time in which callers keep giving up.
type overload struct {
	until   time.Time
	waits   span    // how long those callers waited, in this period and the last
	wasted  int     // calls that had started when their callers left
	lost    float64 // the share of calls that were passed over and lost, in the last period
	period  period
	failing streak
}

func (v *overload) reserve() time.Duration {
	// Callers that lose most of their calls are too many for any order, and need no trial.
	if v.period.number%trialEvery >= trialEvery-trialPeriods && v.lost <= 0.5 {
		return 0
	}
	return time.Duration(v.lost * float64(v.waits.shortest))
}

// period counts the outcomes of calls in an interval about as long as the callers' timeout.
type period struct {
	number         int
	began          time.Time
	waits          span
	answered, lost int
}

// span is a range of durations. The zero value is empty.
type span struct{ shortest, longest time.Duration }

// add extends the span to include d. If the shortest duration is hasty compared with the longest, d
// replaces it.
func (s *span) add(d time.Duration) {
	if s.longest = max(s.longest, d); d < s.shortest || s.isHasty(s.shortest) {
		s.shortest = d
	}
}

func (s *span) isHasty(d time.Duration) bool { return d <= s.longest*2/3 }

// streak holds the times of the first and the last wasted call since a call was last answered.
type streak struct{ first, last time.Time }

// Answered notes that a call has ended while its caller waited.
func (o *Order) Answered(arrived, started, now time.Time) {
	o.runs = [3]time.Duration{o.runs[1], o.runs[2], now.Sub(started)}
	if arrived.After(o.answered) {
		o.answered = arrived
	}

	o.overload.period.answered++
	o.overload.failing = streak{}
}

// GaveUp notes that a caller has left without an answer. started is zero if the call never started.
func (o *Order) GaveUp(arrived, started, left time.Time) {
	v, waited, wasted := &o.overload, left.Sub(arrived), !started.IsZero()
	if wasted && left.Sub(started) > waited*3/4 { // the call was slow, not the queue
		return
	}
	if left.After(v.until) {
		*v = overload{period: period{began: left}}
	}
	if v.waits.isHasty(waited) { // hasty callers must not cost patient callers their turn
		return
	}

	p := &v.period
	p.waits.add(waited)
	v.waits.add(waited)
	v.until = left.Add(2 * waited)
	if left.Sub(p.began) >= waited {
		v.waits, v.lost = p.waits, float64(p.lost)/float64(max(p.lost+p.answered, 1))
		*p = period{number: p.number + 1, began: left}
	}

	if arrived.Before(o.answered) { // otherwise the queue has stalled, and no order would have helped
		p.lost++
	}
	if wasted {
		v.wasted++
		if v.failing.last = left; v.failing.first.IsZero() {
			v.failing.first = left
		}
	}
}

// IsPatient reports whether a caller that waits for the given time clearly outlasts the callers
// that give up.
func (o *Order) IsPatient(wait time.Duration) bool {
	return wait > o.overload.waits.longest+o.overload.waits.longest/8
}

// Next returns the index of the next of n calls, which are sorted by their arrival. n is not 0.
func (o *Order) Next(n int, arrived func(i int) time.Time, now time.Time) int {
	cutoff, ok := o.cutoff(arrived(0), now)
	if !ok {
		return 0
	}
	return sort.Search(n-1, func(i int) bool { return arrived(i).After(cutoff) })
}

// cutoff reports whether to pass over the oldest call. If so, the first call that arrived after the
// cutoff is next, or else the newest.
func (o *Order) cutoff(oldest, now time.Time) (cutoff time.Time, ok bool) {
	v := &o.overload
	if v.wasted < minWasted || now.After(v.until) || o.IsPatient(now.Sub(oldest)) {
		return time.Time{}, false
	}

	// While no call is answered, the duration of calls is unknown, so the estimate grows.
	median := max(min(o.runs[0], o.runs[1]), min(max(o.runs[0], o.runs[1]), o.runs[2]))
	run := median + v.failing.last.Sub(v.failing.first)/4

	cutoff = now.Add(run + v.reserve() - v.waits.shortest)
	return cutoff, !oldest.After(cutoff)
}
