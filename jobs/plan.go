package jobs

import (
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/api/jobstore"
)

// unknownPatience is how long a job waits for a worker that knows its fields.
const unknownPatience = 10 * time.Minute

// plan assigns the oldest jobs to workers, up to limit of them, and returns the assignments. They are
// on the board until the caller removes them. Suspects wait if risk is nil. drains reports whether a
// node should get no jobs while others can take them.
func (b *board) plan(risk *risk, drains func(node string) bool, limit int) []*assignment {
	var planned []*assignment
	blocked := make(map[needs]bool)
	for len(planned) < limit {
		var next *waiter
		for _, c := range b.classes {
			if len(c.open) > 0 && !blocked[c.needs] && (next == nil || c.open[0].oldest().isOlder(next)) {
				next = c.open[0].oldest()
			}
		}
		if next == nil {
			break
		}

		w := b.chooseWorker(next, risk, drains)
		if w == nil {
			blocked[next.needs] = true
			continue
		}
		if next.crashes > 0 {
			risk.add(w.id, w.Worker, next.crashes)
		}
		a := &assignment{jobstore.Assignment{Job: next.revision, Key: next.key, Crashes: next.crashes}, next.id, w, 0}
		b.assign(a.id, a)
		planned = append(planned, a)
	}
	return planned
}

// chooseWorker returns the worker with the most free slots that may run the job, or nil. Draining
// workers count only if no other worker could ever take the job.
func (b *board) chooseWorker(job *waiter, risk *risk, drains func(node string) bool) *member {
	var fit, draining *member
	anyFit := false
	for _, w := range b.workers {
		if !w.serves(job.needs) {
			continue
		}
		choice := &draining
		if !drains(w.Node) {
			choice, anyFit = &fit, true
		}

		if w.free()+w.Ahead <= 0 || job.crashes > 0 && !risk.allows(w, job) {
			continue
		}

		if other := *choice; other == nil || w.free() > other.free() || w.free() == other.free() && w.id < other.id {
			*choice = w
		}
	}
	if anyFit {
		return fit
	}
	return draining
}

func (w *member) free() int { return w.Slots - w.busy }

// serves reports whether a worker takes jobs with these needs when it has room.
func (w *member) serves(n needs) bool { return w.alive && w.Takes() && w.knows(n) }

func (w *member) knows(n needs) bool {
	return n.refused == "" || !slices.Contains(strings.Fields(n.refused), w.Type)
}

// waitsForTime reports whether jobs wait for more than a change of the queue: for a spare node, or
// for a newer worker.
func (b *board) waitsForTime() (suspects, refused bool) {
	for n := range b.classes {
		suspects, refused = suspects || n.crashes > 0, refused || n.refused != ""
	}
	return suspects, refused
}

// unknown returns up to limit jobs whose fields no worker has known for unknownPatience.
func (b *board) unknown(limit int) (jobs []*waiter) {
	for _, c := range b.classes {
		if c.refused == "" {
			continue
		}
		for _, w := range b.workers {
			if w.alive && w.knows(c.needs) {
				c.lastKnown = time.Now()
			}
		}
		if time.Since(c.lastKnown) < unknownPatience || time.Now().Before(c.nextCheck) {
			continue
		}

		c.nextCheck = time.Now().Add(unknownPatience)
		for _, l := range c.lanes {
			for _, job := range l.jobs {
				if due := job.since.Add(unknownPatience); len(jobs) < limit && !time.Now().Before(due) {
					jobs = append(jobs, job)
				} else if due.Before(c.nextCheck) {
					c.nextCheck = due
				}
			}
		}
	}
	return jobs
}
