// Package programs has ordinary programs that use only the public API of release 0.6.0, and later
// packages as they were first released. They compare nothing: each writes what it has seen to
// report.json, for TestPrograms.
//
// Only TestPrograms can build them, because it adds the counter memdisk.Written.
package programs

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"sync"
	"testing"
	"time"
)

// report is what a program has seen. Figures that it does not measure are zero.
type report struct {
	// The program's calls.
	Done, Failed  int
	FirstError    string
	Mean, Slowest time.Duration

	Takeover time.Duration // the longest time until another node had the work of one that stopped
	Stop     time.Duration // the longest Leave

	Sent    int64 // bytes on the network
	Written int64 // bytes written to disks, without the zeros of new files
	Applied int64 // calls of a journal's function
	Lost    int64 // messages that Send has accepted, and that had no effect

	Findings []string // why kith doctor fails at the end
}

// count adds a call with this result.
func (r *report) count(err error) {
	if err == nil {
		r.Done++
	} else if r.Failed++; r.Failed == 1 {
		r.FirstError = err.Error()
	}
}

// recorder makes the calls of a program, and writes its report when the test ends.
type recorder struct {
	t *testing.T

	mu    sync.Mutex // guards the fields below
	seen  report
	total time.Duration // of the calls that are done
}

// operation is one call by one of several callers.
type operation func(ctx context.Context, caller int) error

func record(t *testing.T) *recorder {
	r := &recorder{t: t}
	file, err := os.Create("report.json")
	r.must(err)

	t.Cleanup(func() {
		r.note(func(seen *report) {
			seen.Mean = r.total / time.Duration(max(seen.Done, 1))
			r.must(errors.Join(json.NewEncoder(file).Encode(seen), file.Close()))
		})
	})
	return r
}

// must ends the program if err is not nil, which counts as a failure.
func (r *recorder) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// note changes the report.
func (r *recorder) note(change func(*report)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.seen)
}

// call makes one call, and records it.
func (r *recorder) call(caller int, timeout time.Duration, op operation) {
	ctx, cancel := context.WithTimeout(r.t.Context(), timeout)
	defer cancel()
	begun := time.Now()
	err := op(ctx, caller)
	took := time.Since(begun)

	r.note(func(seen *report) {
		if seen.count(err); err == nil {
			seen.Slowest = max(seen.Slowest, took)
			r.total += took
		}
	})
}

// check records a call that takes no time, and fails with err unless that is nil.
func (r *recorder) check(err error) {
	r.note(func(seen *report) { seen.count(err) })
}

// burst makes n calls at once, and waits for them.
func (r *recorder) burst(n int, timeout time.Duration, op operation) {
	var callers sync.WaitGroup
	for i := range n {
		callers.Go(func() { r.call(i, timeout, op) })
	}
	callers.Wait()
}

// pool starts n callers, each of which makes one call after the other, with a short pause.
func (r *recorder) pool(n int, timeout time.Duration, op operation) (stop func()) {
	running, cancel := context.WithCancel(r.t.Context())
	var callers sync.WaitGroup
	for i := range n {
		callers.Go(func() {
			time.Sleep(time.Duration(i) * time.Millisecond)
			for running.Err() == nil {
				r.call(i, timeout, op)
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	return func() {
		cancel()
		callers.Wait()
	}
}
