package journal

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// maxRecorded bounds the bytes of a recording. Beyond it, the largest rehearsals are dropped.
	maxRecorded = 64 << 20
	// pauseTime is how long Check waits for an owner whose writer is busy.
	pauseTime = 5 * time.Second
)

// recordings are those of this process. They are global, because the worker of a client has no other
// connection to the test that runs it. Outside of tests there are none.
var recordings struct {
	mu        sync.Mutex
	users     int                   // of Record
	byCluster map[string]*recording // by ID
}

// Record makes the journals that open in this process keep their rehearsals for Check, without
// running them. It is for package kithtest. stop ends that, and frees what the journals of these
// clusters have kept.
func Record() (stop func(clusters ...string)) {
	recordings.mu.Lock()
	defer recordings.mu.Unlock()

	if recordings.users++; recordings.users == 1 {
		recordings.byCluster = make(map[string]*recording)
	}

	return func(clusters ...string) {
		recordings.mu.Lock()
		defer recordings.mu.Unlock()

		for _, id := range clusters {
			delete(recordings.byCluster, id)
		}
		if recordings.users--; recordings.users == 0 {
			recordings.byCluster = nil
		}
	}
}

func isRecording() bool {
	recordings.mu.Lock()
	defer recordings.mu.Unlock()

	return recordings.users > 0
}

// recordingOf returns the recording of a cluster, nil if there are none or the ID is empty.
func recordingOf(cluster string) *recording {
	recordings.mu.Lock()
	defer recordings.mu.Unlock()

	if recordings.users > 0 && cluster != "" && recordings.byCluster[cluster] == nil {
		recordings.byCluster[cluster] = &recording{owners: make(map[owner]bool), found: make(map[string]Report)}
	}
	return recordings.byCluster[cluster]
}

// recording is what the journals of one cluster have kept for Check. It outlasts their owners. It is
// safe for concurrent use.
type recording struct {
	mu     sync.Mutex
	owners map[owner]bool // that run
	kept   []keptRehearsal
	bytes  int               // of kept
	found  map[string]Report // the first one with each key
}

// owner is a Journal of any type.
type owner interface {
	pause(resume <-chan struct{})
	await(task func(done func()))
}

// keptRehearsal is a rehearsal that has not run.
type keptRehearsal struct {
	set   string
	bytes int
	run   func(thorough bool) Report
}

// join adds an owner until its context ends.
func (r *recording) join(ctx context.Context, o owner) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.owners[o] = true
	context.AfterFunc(ctx, func() {
		r.mu.Lock()
		defer r.mu.Unlock()

		delete(r.owners, o)
	})
}

func (r *recording) keep(k keptRehearsal) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for r.kept, r.bytes = append(r.kept, k), r.bytes+k.bytes; r.bytes > maxRecorded; {
		largest := 0
		for i, other := range r.kept {
			if other.bytes > r.kept[largest].bytes {
				largest = i
			}
		}
		r.bytes -= r.kept[largest].bytes
		r.kept = slices.Delete(r.kept, largest, largest+1)
	}
}

// note adds a mistake of the program.
func (r *recording) note(found Report) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.found[found.Key()] = cmp.Or(r.found[found.Key()], found)
}

// Check runs the rehearsals that the journals of a cluster have kept, and returns the first mistake
// of each set and kind, also those of earlier calls. With thorough it replays the first events of each
// owner many times, because a small map often has the same order twice.
//
// Events wait meanwhile, so that a function never runs twice at a time for one shard.
func Check(cluster string, thorough bool) []Report {
	r := recordingOf(cluster)
	if r == nil {
		return nil
	}

	r.mu.Lock()
	owners := slices.Collect(maps.Keys(r.owners))
	r.mu.Unlock()

	resume := make(chan struct{})
	forAll(owners, func(o owner) { o.pause(resume) })
	r.rehearse(thorough)
	close(resume)
	forAll(owners, func(o owner) { o.await(func(done func()) { done() }) })

	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.found))
}

func forAll(owners []owner, fn func(owner)) {
	var wg sync.WaitGroup
	for _, o := range owners {
		wg.Go(func() { fn(o) })
	}
	wg.Wait()
}

// rehearse runs the kept rehearsals of each set, until one differs.
func (r *recording) rehearse(thorough bool) {
	r.mu.Lock()
	kept := r.kept
	r.kept, r.bytes = nil, 0
	r.mu.Unlock()

	differs := make(map[string]bool)
	for _, k := range kept {
		if differs[k.set] {
			continue
		}
		if found := k.run(thorough); found.Kind != "" {
			r.note(found)
			differs[k.set] = found.Kind == ReplayDiffers
		}
	}
}

// pause stops the writer until resume is closed, and then undoes what rehearsals have done to the
// live state. It blocks as await does.
func (j *Journal[State, Event]) pause(resume <-chan struct{}) {
	j.await(func(paused func()) {
		if j.schedule.events >= firstEvents { // the budget may have omitted the latest events
			j.rehearse(maxRehearsal)
		}
		before, err := j.encodeExactly()
		paused()

		select {
		case <-resume:
			if err == nil {
				j.undoChanges(before)
			}
		case <-j.host.Context.Done():
		}
	})
}

// await assigns a task, and blocks until that calls done, the shard ends, or pauseTime has passed.
func (j *Journal[State, Event]) await(task func(done func())) {
	ctx, done := context.WithTimeout(j.host.Context, pauseTime)
	defer done()

	j.assign(func() { task(done) })
	<-ctx.Done()
}
