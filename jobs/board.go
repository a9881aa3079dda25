package jobs

import (
	"strings"
	"time"

	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state"
)

// board is the leader's index of a queue. It finds the next job in logarithmic time, however many jobs
// are delayed, at their limit, or unfit for the present workers. It has no arguments, and does no I/O.
type board struct {
	jobs     map[string]*waiter
	delayed  map[string]bool
	assigned map[string]*assignment // by the ID of the job
	workers  map[string]*member
	running  map[string]int // by the key of a limit
	classes  map[needs]*class
	// canceled has the assignments whose job is gone, and whose worker does not know that yet.
	canceled map[string]*assignment

	valueBytes int // the cluster's limit, which never changes for a board
}

// needs says which workers can run a job.
type needs struct {
	crashes int    // at most 2
	refused string // see jobstore.Header
}

// class has the jobs with equal needs that are neither delayed nor assigned.
type class struct {
	needs
	lanes map[string]*lane // by the key of a limit
	open  ageHeap[*lane]   // the lanes whose first job is below its limit
	// lastKnown is when a worker last knew the fields of these jobs. Before nextCheck, none of them has
	// waited long enough to be set aside.
	lastKnown, nextCheck time.Time
}

// lane has the jobs of a class that have the same key.
type lane struct {
	jobs ageHeap[*waiter]
	at   int
}

// waiter is a job on the board.
type waiter struct {
	needs
	id, key           string
	limit             int
	created, revision uint64
	since             time.Time // when the leader saw this revision
	at                int
}

func (l *lane) oldest() *waiter   { return l.jobs[0] }
func (l *lane) position() *int    { return &l.at }
func (w *waiter) oldest() *waiter { return w }
func (w *waiter) position() *int  { return &w.at }

func (w *waiter) isOlder(other *waiter) bool {
	return w.created < other.created || w.created == other.created && w.id < other.id
}

// assignment is a job that a worker has, or is about to get.
type assignment struct {
	jobstore.Assignment
	id     string
	worker *member
	token  uint64 // 0 until the assignment is committed
}

// member is a worker on the board.
type member struct {
	jobstore.Worker
	id       string
	revision uint64 // of its description, 0 if it has none
	alive    bool
	busy     int // the number of its assignments
}

func newBoard(valueBytes int) *board {
	return &board{
		valueBytes: valueBytes,

		jobs:     make(map[string]*waiter),
		delayed:  make(map[string]bool),
		assigned: make(map[string]*assignment),
		workers:  make(map[string]*member),
		running:  make(map[string]int),
		classes:  make(map[needs]*class),
		canceled: make(map[string]*assignment),
	}
}

// apply records the new state of a key, whose name is relative to the queue. item is nil if the key
// was deleted.
func (b *board) apply(name string, item *state.Item) {
	if id, ok := strings.CutPrefix(name, jobstore.JobFolder); ok {
		b.update(id, func() { b.setJob(id, item) })
	} else if id, ok := strings.CutPrefix(name, jobstore.WaitFolder); ok {
		b.update(id, func() { put(b.delayed, id, true, item != nil) })
	} else if rest, ok := strings.CutPrefix(name, jobstore.WorkerFolder); ok {
		worker, name, _ := strings.Cut(rest, "/")
		b.applyToWorker(worker, name, item)
	}
}

func (b *board) setJob(id string, item *state.Item) {
	if item == nil {
		delete(b.jobs, id)
		return
	}
	h := jobstore.DecodeRecord(item.Value)
	if h.Exceeds(b.valueBytes) { // its crashes would not be counted
		h.Crashes = 2
	}
	b.jobs[id] = &waiter{
		needs:    needs{min(h.Crashes, 2), h.Refused},
		id:       id,
		key:      h.Key,
		limit:    h.Limit,
		created:  item.Created,
		revision: item.Revision,
		since:    time.Now(),
	}
}

func (b *board) applyToWorker(id, name string, item *state.Item) {
	w := b.workers[id]
	if w == nil {
		w = &member{id: id}
	}

	switch job, isRun := strings.CutPrefix(name, jobstore.RunFolder); {
	case isRun && item == nil:
		b.assign(job, nil)
	case isRun:
		b.assign(job, &assignment{jobstore.Decode[jobstore.Assignment](item.Value), job, w, item.Revision})
	case name == jobstore.AliveKey:
		w.alive = item != nil
	case name == jobstore.InfoKey && item == nil:
		w.Worker, w.revision = jobstore.Worker{}, 0
	case name == jobstore.InfoKey:
		w.Worker, w.revision = jobstore.Decode[jobstore.Worker](item.Value), item.Revision
	}
	put(b.workers, id, w, w.alive || w.revision != 0 || w.busy > 0)
}

// assign replaces the assignment of a job. a is nil to remove it.
func (b *board) assign(id string, a *assignment) {
	b.update(id, func() {
		if old := b.assigned[id]; old != nil {
			b.count(old, -1)
		}
		if put(b.assigned, id, a, a != nil); a != nil {
			b.count(a, 1)
		}
	})
}

func (b *board) count(a *assignment, delta int) {
	a.worker.busy += delta
	if a.Key == "" {
		return
	}

	n := b.running[a.Key] + delta
	put(b.running, a.Key, n, n > 0)
	for _, c := range b.classes {
		if l := c.lanes[a.Key]; l != nil {
			c.open.remove(l)
			b.settle(c, a.Key, l)
		}
	}
}

// update makes a change that concerns one job, and keeps the heaps right.
func (b *board) update(id string, change func()) {
	if w := b.jobs[id]; w != nil && w.at > 0 {
		c := b.classes[w.needs]
		l := c.lanes[w.key]
		c.open.remove(l)
		l.jobs.remove(w)
		b.settle(c, w.key, l)
	}

	change()

	w, a := b.jobs[id], b.assigned[id]
	put(b.canceled, id, a, a != nil && !a.Canceled && (w == nil || w.revision != a.Job))
	if w != nil && a == nil && !b.delayed[id] {
		b.enqueue(w)
	}
}

func (b *board) enqueue(w *waiter) {
	c := b.classes[w.needs]
	if c == nil {
		c = &class{needs: w.needs, lanes: make(map[string]*lane)}
		b.classes[w.needs] = c
	}
	l := c.lanes[w.key]
	if l == nil {
		l = new(lane)
		c.lanes[w.key] = l
	}
	c.open.remove(l)
	l.jobs.add(w)
	b.settle(c, w.key, l)
}

// settle opens a lane that is not open, if its first job may start. It drops what is empty.
func (b *board) settle(c *class, key string, l *lane) {
	switch {
	case len(l.jobs) == 0:
		delete(c.lanes, key)
		put(b.classes, c.needs, c, len(c.lanes) > 0)
	case key == "" || b.running[key] < l.oldest().limit || mutation.Bug(mutation.JobIgnoresLimit):
		c.open.add(l)
	}
}

// put sets or deletes an element of m.
func put[K comparable, V any](m map[K]V, key K, value V, keep bool) {
	if keep {
		m[key] = value
	} else {
		delete(m, key)
	}
}
