package jobstore

import (
	"bytes"
	"cmp"
	"encoding/json"
	"iter"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
)

// maxListedArgs limits the bytes of the arguments that a listing shows.
const maxListedArgs = 1 << 10

// lookUp returns a job and its state, which is "" if the queue does not know the job. A job that runs
// is reported as waiting.
func (k Keys) lookUp(r Reader, id string) (Entry, kithtype.JobState) {
	if item, ok := r.Get(k.Job(id)); ok {
		if exists(r, k.Wait(id)) {
			return NewEntry(id, item), kithtype.JobDelayed
		}
		return NewEntry(id, item), kithtype.JobWaiting
	}
	if item, ok := r.Get(k.Aside(id)); ok {
		return NewEntry(id, item), kithtype.JobSetAside
	}
	done, _ := r.Get(k.Done(id))
	return Entry{ID: id}, kithtype.JobState(done.Value)
}

// Find describes a job, or returns ErrNotFound.
func (k Keys) Find(r Reader, id string) (kithtype.Job, error) {
	entry, s := k.lookUp(r, id)
	if s == "" {
		return kithtype.Job{}, k.notFound()
	}
	if worker, ok := k.workerOf(r, id); ok && s == kithtype.JobWaiting {
		info, _ := r.Get(k.Info(worker))
		return entry.public(kithtype.JobRunning, Decode[Worker](info.Value).location()), nil
	}
	return entry.public(s, ""), nil
}

func (k Keys) workerOf(r Reader, id string) (worker string, ok bool) {
	for worker := range folders(r, string(k)+WorkerFolder) {
		if exists(r, k.Run(worker, id)) {
			return worker, true
		}
	}
	return "", false
}

// MayHaveWaiting reports false if no job waits. It looks at few keys, so it is true for every long
// queue.
func (k Keys) MayHaveWaiting(r Reader) bool {
	const most = 100
	seen := 0
	for id := range below(r, k.Job(""), "") {
		if seen++; seen > most {
			return true
		}
		if _, runs := k.workerOf(r, id); !runs && !exists(r, k.Wait(id)) {
			return true
		}
	}
	return false
}

func (w Worker) location() string { return cmp.Or(w.Node, "outside") }

func (e Entry) public(s kithtype.JobState, worker string) kithtype.Job {
	job := kithtype.Job{
		ID:       e.ID,
		State:    s,
		Key:      e.Key,
		Limit:    e.Limit,
		Failures: e.Failures,
		Crashes:  e.Losses(),
		Error:    e.Error,
		Worker:   worker,
	}
	if e.Due != 0 {
		job.Due = time.UnixMilli(e.Due).UTC()
	}
	if json.Valid(e.Args) {
		job.Args = bytes.Clone(e.Args)
	}
	return job
}

// running returns where each assigned job runs.
func (k Keys) running(r Reader) map[string]string {
	where := make(map[string]string)
	for w := range k.Workers(r) {
		for id := range k.Runs(r, w.ID) {
			where[id] = w.location()
		}
	}
	return where
}

// stored is a record that is not decoded yet, with its state.
type stored struct {
	id, worker string
	item       state.Item
	state      kithtype.JobState
}

// pending returns the jobs that wait or run, and whose IDs are greater than after.
func (k Keys) pending(r Reader, after string) iter.Seq[stored] {
	return func(yield func(stored) bool) {
		running := k.running(r)
		for id, item := range below(r, k.Job(""), after) {
			job := stored{id, running[id], item, kithtype.JobWaiting}
			if job.worker != "" {
				job.state = kithtype.JobRunning
			} else if exists(r, k.Wait(id)) {
				job.state = kithtype.JobDelayed
			}
			if !yield(job) {
				return
			}
		}
	}
}

// List returns the jobs in one state whose IDs are greater than after, in the order of the IDs. The
// empty state stands for all jobs that wait, are delayed or run.
func (k Keys) List(r Reader, s kithtype.JobState, after string) iter.Seq[kithtype.Job] {
	return func(yield func(kithtype.Job) bool) {
		list := func(job stored) bool {
			entry := NewEntry(job.id, job.item)
			if len(entry.Args) > maxListedArgs {
				entry.Args = nil
			}
			return yield(entry.public(job.state, job.worker))
		}

		if s == kithtype.JobSetAside {
			for id, item := range below(r, k.Aside(""), after) {
				if !list(stored{id: id, item: item, state: s}) {
					return
				}
			}
			return
		}
		for job := range k.pending(r, after) {
			if (s == "" || s == job.state) && !list(job) {
				return
			}
		}
	}
}

// Summaries describes all queues, sorted by name. It visits every job, but decodes only one of each
// queue.
func (f Frozen) Summaries() iter.Seq[kithtype.JobQueue] {
	return func(yield func(kithtype.JobQueue) bool) {
		for k := range Queues(f) {
			if !yield(k.Summarize(f)) {
				return
			}
		}
	}
}

// Summarize describes one queue.
func (k Keys) Summarize(r Frozen) kithtype.JobQueue {
	q := kithtype.JobQueue{
		Name:     k.Name(),
		Bytes:    k.recordBytes(r) + k.keptBytes(r),
		MaxBytes: k.storedSettings(r).limit(r.quota),
	}
	for w := range k.Workers(r) {
		if w.Alive && w.Takes() {
			q.Workers++
			q.Slots += w.Slots
		}
	}
	for range r.Range(k.Aside(""), "") {
		q.SetAside++
	}

	var oldest state.Item
	for job := range k.pending(r, "") {
		switch job.state {
		case kithtype.JobRunning:
			q.Running++
		case kithtype.JobDelayed:
			q.Delayed++
		default:
			if q.Waiting++; q.Waiting == 1 || job.item.Created < oldest.Created {
				oldest = job.item
			}
		}
	}
	q.Oldest = DecodeRecord(oldest.Value).age()
	return q
}

// age returns how long a job has been due.
func (h Header) age() time.Duration {
	if h.Due == 0 {
		return 0
	}
	return max(time.Since(time.UnixMilli(h.Due)), 0)
}
