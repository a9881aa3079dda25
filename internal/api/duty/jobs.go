package duty

import (
	"context"
	"maps"
	"slices"
	"sync"
)

// Jobs has the jobs of package cron that a node takes part in, so that package replica can hold
// them back and drain them. The zero value is empty. Its methods are safe for concurrent use.
type Jobs struct {
	mu       sync.Mutex // guards the fields below
	running  map[*job]struct{}
	draining bool
	held     <-chan struct{} // see Hold
}

type job struct {
	name           string
	stopScheduling func()
	ended          chan struct{}
}

// Hold makes new jobs wait in AwaitStart until release is called.
func (j *Jobs) Hold() (release func()) {
	held := make(chan struct{})

	j.mu.Lock()
	defer j.mu.Unlock()
	j.held = held
	return func() { close(held) }
}

// AwaitStart blocks while jobs are held, and reports false if ctx has ended.
func (j *Jobs) AwaitStart(ctx context.Context) bool {
	j.mu.Lock()
	held := j.held
	j.mu.Unlock()

	if held != nil {
		select {
		case <-held:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// Add records a job until end is called. stopScheduling must make the job begin no more calls, and
// must not block. After Drain, Add calls it at once.
func (j *Jobs) Add(name string, stopScheduling func()) (end func()) {
	added := &job{name, stopScheduling, make(chan struct{})}

	j.mu.Lock()
	if j.running == nil {
		j.running = make(map[*job]struct{})
	}
	j.running[added] = struct{}{}
	draining := j.draining
	j.mu.Unlock()

	if draining {
		stopScheduling()
	}
	return func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		delete(j.running, added)
		close(added.ended)
	}
}

// Drain makes all jobs begin no more calls, including jobs that are added later. It cancels no
// call, and does not block.
func (j *Jobs) Drain() {
	j.mu.Lock()
	j.draining = true
	j.mu.Unlock()

	for _, job := range j.list() {
		job.stopScheduling()
	}
}

// Await blocks until the present jobs have ended, or until ctx ends. It returns the sorted names of
// the jobs that have not ended.
func (j *Jobs) Await(ctx context.Context) (late []string) {
	for _, job := range j.list() {
		select {
		case <-job.ended:
		case <-ctx.Done():
		}
	}

	return j.Names()
}

// Names returns the sorted names of the jobs that have not ended.
func (j *Jobs) Names() (names []string) {
	for _, job := range j.list() {
		names = append(names, job.name)
	}
	slices.Sort(names)
	return names
}

func (j *Jobs) list() []*job {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Collect(maps.Keys(j.running))
}
