package membership

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// maxPending limits the changes kept for a reader that does not read.
const maxPending = 1024

// viewPause returns how long a stream collects changes after it has delivered a view of n members. A
// view costs time in proportion to n, so a burst of changes takes the same share of a processor in a
// cluster of any size.
func viewPause(n int) time.Duration {
	const small, perMember, longest = 16, time.Millisecond, 500 * time.Millisecond
	return min(time.Duration(max(0, n-small))*perMember, longest)
}

// memberTable holds the current view and its readers. Its methods are safe for concurrent use. Only next blocks.
type memberTable struct {
	mu       sync.Mutex // guards the fields below
	members  map[string]Member
	alive    int             // members that are alive or leaving
	timeouts map[string]bool // members whose last probe timed out once, perhaps by chance
	readers  map[*reader]struct{}
	closed   bool // ends all streams

	listedZones map[string]string // by name
}

// reader is the state of one stream; memberTable.mu guards pending and skipped.
type reader struct {
	pending []Change
	skipped int
	wake    chan struct{} // capacity 1

	wantsTags bool // the reader also gets changes that affect only tags
}

func newMemberTable() *memberTable {
	return &memberTable{members: make(map[string]Member), timeouts: make(map[string]bool), readers: make(map[*reader]struct{})}
}

// update stores what gossip reports about a member. Since, RTT and reachability stay the same unless
// the status or incarnation changes. An observer that has left or failed is forgotten at once.
func (t *memberTable) update(m Member, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	previous := t.members[m.Name]
	m.Since, m.Zone = now, zoneOf(m, t.listedZones[m.Name])
	if previous.Status == m.Status && previous.Incarnation == m.Incarnation {
		m.Since, m.RTT = previous.Since, previous.RTT
		m.Unreachable, m.Reason = previous.Unreachable, previous.Reason
	}

	t.members[m.Name] = m
	if previous.isRunning() {
		t.alive--
	}
	if m.isRunning() {
		t.alive++
	}

	if kind := kindOf(previous, m); kind != 0 {
		t.publishLocked(Change{Kind: kind, Member: m, Previous: previous})
	}
	if m.Observer && !m.Local && !m.isRunning() {
		t.forgetLocked(m)
	}
}

// kindOf returns the kind of a change, 0 if nothing changed. previous is zero for a new member.
func kindOf(previous, next Member) ChangeKind {
	alive := next.Status == StatusAlive
	switch {
	case previous.Status != next.Status && !alive:
		return map[Status]ChangeKind{StatusLeaving: Leaving, StatusLeft: Left, StatusFailed: Failed}[next.Status]
	case alive && previous.Status == 0:
		return Joined
	case alive && (previous.Status == StatusLeft || previous.Status == StatusFailed):
		return Returned
	case alive && previous.Incarnation != next.Incarnation:
		return Restarted
	case previous.Status != next.Status || previous.Incarnation != next.Incarnation || previous.PID != next.PID ||
		previous.Addr != next.Addr || previous.Version != next.Version || !maps.Equal(previous.Tags, next.Tags) ||
		previous.Zone != next.Zone || previous.MessagePort != next.MessagePort:
		return Updated
	}
	return 0
}

// changesOnlyTags reports whether c changes the tags and nothing else.
func changesOnlyTags(c Change) bool {
	c.Member.Tags = c.Previous.Tags
	return c.Kind == Updated && kindOf(c.Previous, c.Member) == 0
}

// forget removes members that left or failed before the given time.
func (t *memberTable) forget(before time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.members {
		if !m.isRunning() && m.Since.Before(before) {
			t.forgetLocked(m)
		}
	}
}

// limitDeparted removes all but the latest n members that left or failed and are not listed.
func (t *memberTable) limitDeparted(n int, listed map[string]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	var departed []Member
	for _, m := range t.members {
		if !m.isRunning() && !listed[m.Name] {
			departed = append(departed, m)
		}
	}

	slices.SortFunc(departed, func(a, b Member) int { return b.Since.Compare(a.Since) })
	for _, m := range departed[min(n, len(departed)):] {
		t.forgetLocked(m)
	}
}

// forgetLocked removes a member that does not run.
func (t *memberTable) forgetLocked(m Member) {
	delete(t.members, m.Name)
	delete(t.timeouts, m.Name)
	t.publishLocked(Change{Kind: Forgotten, Member: m, Previous: m})
}

// running returns how many members are alive or leaving.
func (t *memberTable) running() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.alive
}

// setRTT records the round trip of a probe, unless the member has left meanwhile.
func (t *memberTable) setRTT(name string, rtt time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m := t.members[name]; m.Status == StatusAlive {
		m.RTT = rtt
		t.members[name] = m
	}
}

// setReachable records the result of this node's own attempt to reach a member. If certain is false,
// an error counts only the second time in a row. A timeout, for example, is not certain, because a
// lost packet can cause it.
func (t *memberTable) setReachable(name string, err error, certain bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	previous, ok := t.members[name]
	if !ok || previous.Local || previous.Status != StatusAlive && err != nil {
		return // it is known to be dead
	}
	if previous.Observer {
		return // an observer is not dialled again, so the mark would stay
	}
	second := t.timeouts[name]
	delete(t.timeouts, name)
	if previous.Unreachable == (err != nil) {
		return
	}
	if err != nil && !certain && !second {
		t.timeouts[name] = true
		return
	}
	next, kind := previous, Reachable
	next.Unreachable, next.Reason = false, ""
	if err != nil {
		next.Unreachable, next.Reason, kind = true, err.Error(), Unreachable
	}
	t.members[name] = next
	t.publishLocked(Change{Kind: kind, Member: next, Previous: previous})
}

func (t *memberTable) publishLocked(c Change) {
	onlyTags := changesOnlyTags(c)
	for r := range t.readers {
		if onlyTags && !r.wantsTags {
			continue
		}
		if r.pending = append(r.pending, c); len(r.pending) > maxPending {
			r.skipped++
			r.pending = slices.Delete(r.pending, 0, 1)
		}
		wakeup.Signal(r.wake)
	}
}

func (t *memberTable) get(name string) (Member, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, ok := t.members[name]
	return m.clone(), ok
}

// othersAlive returns the members that are alive, without this node.
func (t *memberTable) othersAlive() []Member {
	return slices.DeleteFunc(t.snapshot(), func(m Member) bool { return m.Local || m.Status != StatusAlive })
}

func (t *memberTable) snapshot() []Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.snapshotLocked()
}

func (t *memberTable) snapshotLocked() []Member {
	members := make([]Member, 0, len(t.members))
	for _, m := range t.members {
		members = append(members, m.clone())
	}
	slices.SortFunc(members, Compare)
	return members
}

// close ends every stream with ErrClosed.
func (t *memberTable) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	for r := range t.readers {
		wakeup.Signal(r.wake)
	}
}

// watch streams views; see Gossip.Watch.
func (t *memberTable) watch(ctx context.Context) iter.Seq2[View, error] {
	return t.stream(ctx, false)
}

func (t *memberTable) stream(ctx context.Context, wantsTags bool) iter.Seq2[View, error] {
	return func(yield func(View, error) bool) {
		r := &reader{wake: make(chan struct{}, 1), wantsTags: wantsTags}
		view := t.addReader(r)
		defer t.removeReader(r)
		for yield(view, nil) {
			// The pause follows only views with changes: the first change after a start is not delayed.
			if pause := viewPause(len(view.Members)); pause > 0 && len(view.Changes) > 0 {
				wakeup.Sleep(ctx, pause)
			}

			var closed bool
			if view, closed = t.next(ctx, r); ctx.Err() != nil {
				return
			}
			if closed {
				yield(View{}, ErrClosed)
				return
			}
		}
	}
}

func (t *memberTable) addReader(r *reader) (current View) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readers[r] = struct{}{}
	return View{Members: t.snapshotLocked()}
}

func (t *memberTable) removeReader(r *reader) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.readers, r)
}

// next waits until there are changes that r has not seen, the table is closed, or ctx ends.
func (t *memberTable) next(ctx context.Context, r *reader) (view View, closed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(r.pending) == 0 && !t.closed && ctx.Err() == nil {
		t.mu.Unlock()
		select {
		case <-r.wake:
		case <-ctx.Done():
		}
		t.mu.Lock()
	}
	if len(r.pending) == 0 {
		return View{}, t.closed
	}
	view = View{Members: t.snapshotLocked(), Changes: make([]Change, len(r.pending)), Skipped: r.skipped}
	for i, c := range r.pending {
		view.Changes[i] = Change{Kind: c.Kind, Member: c.Member.clone(), Previous: c.Previous.clone()}
	}
	r.pending, r.skipped = nil, 0
	return view, false
}
