package check

import (
	"context"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

// Recorder records what concurrent clients and watchers do. It is safe for concurrent
// use and never blocks for long.
type Recorder struct {
	start time.Time

	mu           sync.Mutex // guards the fields below and all that they point to
	seq          int64
	now          moment // the first one with this time
	operations   []*Operation
	watches      []*Watch
	acquisitions []*Acquisition
	queueReads   []QueueRead
	revocations  []revocation
}

// NewRecorder returns an empty recorder, whose times count from now.
func NewRecorder() *Recorder { return &Recorder{start: time.Now()} }

// History is what a Recorder had recorded at one moment. It is read-only.
type History struct {
	Operations   []Operation   // in the order of their calls
	Watches      []Watch       // in the order in which they began
	Acquisitions []Acquisition // in the order in which they began
	QueueReads   []QueueRead   // in the order in which they ended
	revocations  []revocation
}

// History returns what was recorded so far. Recording may go on.
func (r *Recorder) History() History {
	r.mu.Lock()
	defer r.mu.Unlock()
	return History{
		Operations: copies(r.operations), Watches: copies(r.watches), Acquisitions: copies(r.acquisitions),
		QueueReads: r.queueReads[:len(r.queueReads):len(r.queueReads)], revocations: r.revocations[:len(r.revocations):len(r.revocations)],
	}
}

func copies[T any](from []*T) []T {
	all := make([]T, len(from))
	for i, p := range from {
		all[i] = *p
	}
	return all
}

// moment is a point in a history. Order is that of seq, since in virtual time many things
// happen in the same nanosecond.
type moment struct {
	seq int64
	at  time.Duration // since the start, for the reader
}

// never is the moment of an event that has not happened.
var never = moment{seq: math.MaxInt64, at: math.MaxInt64}

// String returns the time in seconds.
func (m moment) String() string {
	if m == never {
		return "never"
	}
	return fmt.Sprintf("%.6f", m.at.Seconds())
}

func (r *Recorder) nowLocked() moment {
	r.seq++
	m := moment{r.seq, time.Since(r.start)}
	if m.at != r.now.at {
		r.now = m
	}
	return m
}

// Operation is one operation of a client.
type Operation struct {
	recorder *Recorder
	ID       int // in the order of calls, from 1
	Client   int
	Op       Op
	// Result has the outcome unknown until the operation returns.
	Result           Result
	called, returned moment
}

// Call records that client calls op now. An operation that never returns counts as one
// whose outcome is unknown.
func (r *Recorder) Call(client int, op Op) *Operation {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := &Operation{recorder: r, ID: len(r.operations) + 1, Client: client, Op: op,
		Result: Result{Outcome: outcome.Unknown}, called: r.nowLocked(), returned: never}
	r.operations = append(r.operations, o)
	return o
}

// Return records the result. It is called at most once.
func (o *Operation) Return(result Result) {
	o.recorder.mu.Lock()
	defer o.recorder.mu.Unlock()
	o.Result, o.returned = result, o.recorder.nowLocked()
}

// Do does op through c and records it as called by client. It blocks as long as c does.
func (r *Recorder) Do(ctx context.Context, client int, c Client, op Op) Result {
	o := r.Call(client, op)
	result := c.Do(ctx, op)
	o.Return(result)
	return result
}

// done reports whether the operation is known to have been done.
func (o *Operation) done() bool { return o.Result.Outcome == outcome.Done }

// String returns the operation on one line.
func (o Operation) String() string {
	return fmt.Sprintf("#%d client %d [%v, %v] %v -> %v", o.ID, o.Client, o.called, o.returned, o.Op, o.Result)
}

// Watch has the changes that one watcher of keys received.
type Watch struct {
	recorder *Recorder
	Name     string // for the reader
	Prefix   string
	// After is the revision after which the watcher requested changes, 0 if it requested the
	// current state first.
	After    uint64
	Changes  []kv.Change
	received []moment
}

// Watch records that a watcher begins.
func (r *Recorder) Watch(name, prefix string, after uint64) *Watch {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := &Watch{recorder: r, Name: name, Prefix: prefix, After: after}
	r.watches = append(r.watches, w)
	return w
}

// Receive records that the watcher received c now.
func (w *Watch) Receive(c kv.Change) {
	w.recorder.mu.Lock()
	defer w.recorder.mu.Unlock()
	w.Changes, w.received = append(w.Changes, c), append(w.received, w.recorder.nowLocked())
}

// String returns the watcher without the changes.
func (w Watch) String() string {
	return fmt.Sprintf("watcher %s of %q after %d", w.Name, w.Prefix, w.After)
}

// change returns the i-th change on one line.
func (w Watch) change(i int) string {
	c := w.Changes[i]
	return fmt.Sprintf("[%v] %v %q=%q@%d, previous @%d, existing %v, last %v",
		w.received[i], c.Kind, c.Key, c.Value, c.Revision, c.Previous, c.Existing, c.Last)
}

// String returns the history as text, one operation or change on a line.
func (h History) String() string {
	var b strings.Builder
	for _, o := range h.Operations {
		fmt.Fprintln(&b, o)
	}
	for _, w := range h.Watches {
		fmt.Fprintln(&b, w)
		for i := range w.Changes {
			fmt.Fprintln(&b, " ", w.change(i))
		}
	}
	for _, a := range h.Acquisitions {
		fmt.Fprintln(&b, a)
	}
	for _, q := range h.QueueReads {
		fmt.Fprintln(&b, q)
	}
	for _, r := range h.revocations {
		fmt.Fprintln(&b, r)
	}
	return b.String()
}

// Summary counts what was recorded, for a test's log.
func (h History) Summary() string {
	count := map[string]int{"queue reads": len(h.QueueReads), "revocations": len(h.revocations)}
	for _, o := range h.Operations {
		count["operations "+o.Result.Outcome.String()]++
	}
	for _, w := range h.Watches {
		count["changes watched"] += len(w.Changes)
	}
	for _, a := range h.Acquisitions {
		count["acquisitions"]++
		if a.granted != never {
			count["acquisitions granted"]++
		}
	}
	return strings.TrimPrefix(fmt.Sprint(count), "map")
}
