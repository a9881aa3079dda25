package check

import (
	"cmp"
	"slices"
	"time"
)

// checkLocks reports where the slots of locks, semaphores and groups contradict one another:
//
//   - a token given twice, or not above one granted before the request;
//   - a slot granted while as many as its limit, or that of one of them, were held before it:
//     so there are never too many holders, and no waiter overtakes another;
//   - a slot that disappeared while its owner held it or waited, or came back, or existed
//     after its release;
//   - a queue read in two ways at one revision, or not in the order of tokens;
//   - a guarded write done when the slot was not held, or after one by a later holder; a
//     guarded write refused although the slot was held;
//   - a request refused because of a former holder.
func checkLocks(t *timeline, r *report) {
	for _, q := range newQueues(t, r) {
		slices.SortStableFunc(q.slots, func(a, b *Acquisition) int { return cmp.Compare(a.Token, b.Token) })
		slices.SortStableFunc(q.reads, func(a, b QueueRead) int { return cmp.Compare(a.Revision, b.Revision) })
		for i, a := range q.slots {
			q.checkToken(i, a)
			q.checkGrant(i, a)
			q.checkPresence(a)
			q.checkWrites(a)
		}
		q.checkRefusals()
		q.checkReads()
	}
}

// queueChecker checks one queue.
type queueChecker struct {
	*timeline
	*report
	slots       []*Acquisition // those with a token, in order
	refused     []*Acquisition
	reads       []QueueRead // by revision
	revocations []revocation
	lastWrite   uint64 // the highest revision of a guarded write by the slots checked so far
}

func newQueues(t *timeline, r *report) map[string]*queueChecker {
	queues := make(map[string]*queueChecker)
	queue := func(name string) *queueChecker {
		if queues[name] == nil {
			queues[name] = &queueChecker{timeline: t, report: r}
		}
		return queues[name]
	}
	acquisitions, byLabel := slices.Clone(t.history.Acquisitions), make(map[string]*Acquisition)
	for i := range acquisitions {
		byLabel[acquisitions[i].Label] = &acquisitions[i]
	}
	for _, read := range t.history.QueueReads {
		queue(read.Queue).reads = append(queue(read.Queue).reads, read)
		for _, s := range read.Slots {
			switch a := byLabel[s.Label]; {
			case a == nil || a.Queue != read.Queue || a.requested.seq > read.returned.seq:
				r.fail("no client had requested the slot with token %d:\n  %v", s.Token, read)
			case a.Token != 0 && a.Token != s.Token:
				r.fail("two tokens for one request:\n  %v\n  %v", a, read)
			default:
				a.Token = s.Token
			}
		}
	}
	for i := range acquisitions {
		a := &acquisitions[i]
		if a.Token != 0 {
			queue(a.Queue).slots = append(queue(a.Queue).slots, a)
		}
		if a.holder != 0 {
			queue(a.Queue).refused = append(queue(a.Queue).refused, a)
		}
	}
	for _, revoked := range t.history.revocations {
		queue(revoked.queue).revocations = append(queue(revoked.queue).revocations, revoked)
	}
	return queues
}

// mayLeave returns the moment from which the slot may disappear.
func (q *queueChecker) mayLeave(a *Acquisition) moment {
	if a.granted != never {
		return a.ended
	}
	first := a.canceled
	if a.drained.seq < first.seq {
		first = a.drained
	}
	for _, revoked := range q.revocations {
		if revoked.token == a.Token && revoked.requested.seq < first.seq {
			first = revoked.requested
		}
	}
	return first
}

func (q *queueChecker) checkToken(i int, a *Acquisition) {
	if i > 0 && q.slots[i-1].Token == a.Token {
		q.fail("one token twice:\n  %v\n  %v", q.slots[i-1], a)
	}
	if known := q.knownBefore(a.requested); a.Token <= known.revision {
		q.fail("the token is not above revision %d, known before the request:\n  %v\n  %v", known.revision, a, known.by)
	}
}

// checkGrant checks the i-th slot against those before it.
func (q *queueChecker) checkGrant(i int, a *Acquisition) {
	if a.granted == never {
		return
	}
	var before []*Acquisition
	limit := a.Limit
	for _, other := range q.slots[:i] {
		if q.mayLeave(other).seq > a.granted.seq {
			before = append(before, other)
			limit = min(limit, other.Limit)
		}
	}
	if len(before) >= limit {
		q.fail("granted too early:\n  %v\nbefore it in the queue were\n  %v", a, before)
	}
}

// noticeTime is how long a client may wait for a slot that it has lost with its node's session.
const noticeTime = time.Second

// checkPresence checks that a was in the queue until it could leave, and not after its release.
func (q *queueChecker) checkPresence(a *Acquisition) {
	until := q.knownBefore(q.mayLeave(a)).revision
	if a.granted == never { // its session may have ended
		until = q.knownAt(q.mayLeave(a).at - noticeTime)
	}
	for _, read := range q.reads {
		switch present := read.has(a.Token); {
		case !present && read.Revision >= a.Token && read.Revision <= until:
			q.fail("the slot disappeared:\n  %v\n  %v", a, read)
			return
		case present && read.called.seq > a.released.seq:
			q.fail("the slot existed after its release:\n  %v\n  %v", a, read)
			return
		}
	}
}

func (q QueueRead) has(token uint64) bool {
	return slices.ContainsFunc(q.Slots, func(s Slot) bool { return s.Token == token })
}

// checkWrites checks the guarded writes that depend on a.
func (q *queueChecker) checkWrites(a *Acquisition) {
	previous := q.lastWrite
	for _, id := range a.Writes {
		o := q.resolve(&q.history.Operations[id-1])
		revision := o.Result.Revision
		gone := slices.ContainsFunc(q.reads, func(read QueueRead) bool {
			return read.Revision >= a.Token && read.Revision < revision && !read.has(a.Token)
		})
		switch {
		case o.Result.NotHeld && a.granted.seq < o.called.seq && o.returned.seq < a.ended.seq:
			q.fail("a guarded write was refused although the slot was held:\n  %v\n  %v", a, o)
		case !o.done():
		case revision <= a.Token || gone || o.called.seq > a.released.seq:
			q.fail("a guarded write was done when the slot was not in the queue:\n  %v\n  %v", a, o)
		case a.Limit == 1 && revision < previous:
			q.fail("an earlier holder did a guarded write later, at revision %d:\n  %v\n  %v", previous, a, o)
		default:
			q.lastWrite = max(q.lastWrite, revision)
		}
	}
}

func (q *queueChecker) checkRefusals() {
	for _, a := range q.refused {
		for _, holder := range q.slots {
			if holder.Token == a.holder && holder.released.seq < a.requested.seq {
				q.fail("refused because of a holder that had released:\n  %v\n  %v", a, holder)
			}
		}
	}
}

func (q *queueChecker) checkReads() {
	byToken := func(a, b Slot) int { return cmp.Compare(a.Token, b.Token) }
	for i, read := range q.reads {
		if !slices.IsSortedFunc(read.Slots, byToken) || len(read.Slots) > 0 && read.Slots[len(read.Slots)-1].Token > read.Revision {
			q.fail("wrong order of tokens:\n  %v", read)
		}
		if i == 0 {
			continue
		}
		last := q.reads[i-1]
		if last.Revision == read.Revision && !slices.Equal(last.Slots, read.Slots) {
			q.fail("one revision read in two ways:\n  %v\n  %v", last, read)
		}
		if slices.ContainsFunc(read.Slots, func(s Slot) bool { return s.Token <= last.Revision && !last.has(s.Token) }) {
			q.fail("a slot has come back:\n  %v\n  %v", last, read)
		}
	}
}
