package main

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/internal/testutil/process"
)

// fake is a client whose operations take some time and may fail.
type fake struct {
	delay time.Duration
	fail  func() error

	mu      sync.Mutex
	seen    map[string]bool // values
	written map[string]int  // number of writes of each key
	ops     map[operation]int
}

func newFake(takes time.Duration) *fake {
	return &fake{delay: takes, fail: func() error { return nil }, seen: make(map[string]bool), written: make(map[string]int), ops: make(map[operation]int)}
}

func (f *fake) do(ctx context.Context, op operation, value string) error {
	f.mu.Lock()
	f.ops[op]++
	f.seen[value] = true
	f.mu.Unlock()
	select {
	case <-time.After(f.delay):
		return f.fail()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (f *fake) put(ctx context.Context, key string, value []byte) error {
	f.mu.Lock()
	f.written[key]++
	f.mu.Unlock()
	return f.do(ctx, puts, string(value))
}
func (f *fake) read(ctx context.Context, key string) error      { return f.do(ctx, reads, "") }
func (f *fake) readLocal(ctx context.Context, key string) error { return f.do(ctx, localReads, "") }

func (f *fake) conns(_ context.Context, _, n int) ([]conn, error) {
	conns := make([]conn, n)
	for i := range conns {
		conns[i] = f
	}
	return conns, nil
}

// Probe, Leader and Applied implement harness.Prober.
func (f *fake) Probe(context.Context, int) error             { return nil }
func (f *fake) Leader(context.Context, int) (int, error)     { return 0, nil }
func (f *fake) Applied(context.Context, int) (uint64, error) { return 0, nil }

// measured runs the job and returns its sample.
func measured(l *loadJob, t *testing.T, c client) (*harness.Sample, error) {
	s, err := l.Run(t.Context(), c)
	if err != nil {
		return nil, err
	}
	return s.(*harness.Sample), nil
}

func TestLoad(t *testing.T) {
	for _, op := range []operation{puts, reads, localReads} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(3 * time.Millisecond)
			l := &loadJob{Op: op, Loop: harness.Loop{Callers: 8, Warmup: 100 * time.Millisecond, Window: time.Second}}
			s, err := measured(l, t, f)
			if err != nil {
				t.Fatal(err)
			}
			// In a second, each of 8 callers completes 333 operations of 3 ms, give or take one.
			if s.Done() < 8*332 || s.Done() > 8*334 || s.Elapsed != time.Second || s.Failed != 0 {
				t.Errorf("%s: %d operations and %d failures in %v, want about %d operations in a second", op, s.Done(), s.Failed, s.Elapsed, 8*333)
			}
			if d := s.P50() - f.delay; d.Abs() > f.delay/30 || s.Max() != f.delay {
				t.Errorf("%s: p50 %v, max %v, want %v", op, s.P50(), s.Max(), f.delay)
			}
			if len(f.ops) != 1 || f.ops[op] < int(s.Done()) {
				t.Errorf("measuring %s did %v", op, f.ops)
			}
			if op == puts && len(f.seen) != f.ops[puts] {
				t.Errorf("%d puts wrote only %d different values", f.ops[puts], len(f.seen))
			}
		})
	}
}

func TestLoadReportsFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(time.Millisecond)
		var n atomic.Int64
		f.fail = func() error {
			if n.Add(1)%4 == 0 {
				return errors.New("one in four")
			}
			return nil
		}
		l := &loadJob{Op: puts, Loop: harness.Loop{Callers: 4, Window: time.Second}}
		s, err := measured(l, t, f)
		if err != nil {
			t.Fatal(err)
		}
		if total := float64(s.Done() + s.Failed); s.Error != "one in four" || float64(s.Failed) < 0.2*total || float64(s.Failed) > 0.3*total {
			t.Errorf("%d done, %d failed with %q", s.Done(), s.Failed, s.Error)
		}
		f.fail = func() error { return errors.New("down") }
		if _, err := l.Run(t.Context(), f); err == nil || !strings.Contains(err.Error(), "down") {
			t.Errorf("no operation succeeded: error %v", err)
		}
	})
}

// TestLoadTimesOut: operations without a reply do not block the job.
func TestLoadTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &loadJob{Op: puts, Loop: harness.Loop{Callers: 2, Window: time.Second}}
		start := time.Now()
		if s, err := measured(l, t, newFake(time.Hour)); err != nil || s.Rate() != 0 {
			t.Errorf("got %+v, %v, want a rate of 0", s, err)
		}
		if took := time.Since(start); took != time.Second+harness.DrainTimeout {
			t.Errorf("the job took %v", took)
		}
	})
}

func TestFill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(time.Millisecond)
		if _, err := (&fillJob{Keys: 1000, Shuffle: true}).Run(t.Context(), f); err != nil {
			t.Fatal(err)
		}
		for _, key := range keyNames(1000) {
			if f.written[key] != 1 {
				t.Fatalf("%s was written %d times", key, f.written[key])
			}
		}
		f = newFake(time.Millisecond)
		f.fail = func() error { return errors.New("full") }
		if _, err := (&fillJob{Keys: 100_000}).Run(t.Context(), f); err == nil || f.ops[puts] > 1000 {
			t.Errorf("error %v after %d puts", err, f.ops[puts])
		}
	})
}

// TestFailover: the time starts with SIGKILL, and a write that started earlier does not count.
func TestFailover(t *testing.T) {
	victim := process.Start(t, exec.Command("sleep", "60"))
	f := newFake(0)
	var once sync.Once
	var since time.Time
	f.fail = func() (err error) {
		if !since.IsZero() && time.Since(since) < 50*time.Millisecond {
			err = errors.New("no leader")
		}
		once.Do(func() { // the first write is in progress when the leader dies
			<-victim.Ended()
			since = time.Now()
		})
		return err
	}
	k := &failoverJob{PID: victim.PID(), Before: 20 * time.Millisecond, Limit: 20 * time.Second}
	result, err := k.Run(t.Context(), f)
	if err != nil {
		t.Fatal(err)
	}
	o := result.(*failoverResult)
	if o.Elapsed < 50*time.Millisecond || o.Failed == 0 || o.Error != "no leader" {
		t.Errorf("failover took %v with %d failures (%q), want at least 50 ms", o.Elapsed, o.Failed, o.Error)
	}
}
