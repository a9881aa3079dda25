package main

import (
	"context"
	"encoding/json"
	"errors"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/harness/smoke"
	"github.com/kith-go/kith/internal/testutil/process"
)

func TestMain(m *testing.M) { smoke.Main(m, main) }

// TestSmoke runs all measurements briefly.
func TestSmoke(t *testing.T) {
	systems, rival := "kith,etcd,zookeeper", "zookeeper"
	if _, err := findZookeeper(); err != nil {
		t.Log("without ZooKeeper:", err)
		systems, rival = "kith,etcd", "etcd"
	}
	smoke.Run(t, []string{"-quick", "-systems", systems, "-loaded-kills", "3"}, []string{
		`observer killed to next grant: kith \S+ ms`,
		`busy holders killed that waited for the TTL: kith \d`,
		`acquire\+release own lock c=1: kith \d+/s etcd \d+/s ratio \d+\.\d`,
		`acquire\+release own lock c=64: kith \d+/s ` + rival + ` \d+/s ratio \d+\.\d`,
		`acquire\+release own lock follower c=64: kith \d+/s etcd \d+/s ratio \d+\.\d`,
		`CPU per 10k acquire\+release own lock c=64: kith \S+ s etcd \S+ s ratio \d+\.\d`,
		`handovers of one lock c=2: kith \d+/s ` + rival + ` \d+/s ratio \d+\.\d`,
		`handovers of one lock c=16: kith \d+/s etcd \d+/s ratio \d+\.\d`,
		`grants per contender, most/least, c=16: kith \S+ etcd \S+ ratio \d+\.\d`,
		`holder killed to next grant: kith \S+ ms etcd \S+ ms ratio \S+`,
		`leader and holder killed to next grant: kith \S+ ms ` + rival + ` \S+ ms ratio \S+`,
		`holder silent to next grant: kith \S+ ms etcd \S+ ms ratio \S+`,
		`leader and holder silent to next grant: kith \S+ ms etcd \S+ ms ratio \S+`,
		`idle CPU of the three servers with 20 groups of 10: kith \S+ % etcd \S+ % ratio \S+`,
		`memory of 20 groups of 10 in one server: kith \S+ MiB etcd \S+ MiB ratio \S+`,
		`one leave with 20 groups of 10: kith \S+ ms ` + rival + ` \S+ ms ratio \S+`,
	})
}

// TestInterrupt: an interrupt ends all children, including programs of other systems.
func TestInterrupt(t *testing.T) {
	system, children := zookeeper, harness.ClusterSize+1
	if _, err := findZookeeper(); err != nil {
		t.Log("without ZooKeeper:", err)
		system, children = "kith", harness.ClusterSize
	}
	smoke.Interrupt(t, []string{"-systems", system, "-time", "1h", "-only", "own lock c=1$"}, "warming up", children)
}

func TestOptions(t *testing.T) {
	o, err := parse([]string{"-quick", "-kills", "3", "-systems", "kith,etcd"})
	if err != nil {
		t.Fatal(err)
	}
	if o.Kills != 3 || o.Rounds != 1 || o.groups != 20 || len(o.callers) != 2 || strings.Join(o.Systems, " ") != "kith etcd" {
		t.Errorf("-quick with other flags: %+v", o)
	}
	if o, err = parse(nil); err != nil || o.Kills != 20 || o.groups != 1000 || len(o.callers) != 3 {
		t.Errorf("defaults: %+v, %v", o, err)
	}
	for _, args := range [][]string{{"-groups", "0"}, {"-systems", "nats"}, {"-only", "("}, {"surplus"}} {
		if _, err := parse(args); err == nil {
			t.Errorf("no error for %q", args)
		}
	}
}

func TestNames(t *testing.T) {
	for want, m := range map[string]harness.Case{
		"acquire+release own lock c=1":          {Op: ownLock, Variant: harness.Leader, Callers: 1},
		"acquire+release own lock follower c=1": {Op: ownLock, Variant: harness.Follower, Callers: 1},
		"handovers of one lock c=16":            {Op: oneLock, Variant: harness.AllNodes, Callers: 16},
	} {
		if got := rateName(m, ""); got != want {
			t.Errorf("name of %+v: %q, want %q", m, got, want)
		}
	}
}

// TestTargets: callers of one lock are spread over all nodes; those with a lock each use one node.
func TestTargets(t *testing.T) {
	nodes, locks := make(map[int]int), make(map[string]bool)
	for _, t := range targets(harness.Case{Op: oneLock, Callers: 16}, 2) {
		nodes[t.Node]++
		locks[t.Lock] = true
	}
	if len(locks) != 1 || nodes[2] != 6 || nodes[0] != 5 || nodes[1] != 5 {
		t.Errorf("16 callers of one lock: nodes %v, locks %v", nodes, locks)
	}
	clear(nodes)
	clear(locks)
	for _, t := range targets(harness.Case{Op: ownLock, Callers: 16}, 2) {
		nodes[t.Node]++
		locks[t.Lock] = true
	}
	if len(locks) != 16 || nodes[2] != 16 {
		t.Errorf("16 callers with a lock each: nodes %v, locks %v", nodes, locks)
	}
}

// fairLock is a client of a system with one lock, which it grants in order of arrival.
type fairLock struct {
	client // other methods are not called
	openMemberships
	delay  time.Duration
	killed <-chan struct{}
	fail   error // returned once after the kill

	mu   sync.Mutex
	line chan struct{}
}

func newFair(delay time.Duration) *fairLock {
	return &fairLock{delay: delay, line: make(chan struct{}, 1)}
}

func (f *fairLock) lockers(_ context.Context, targets []target) ([]locker, func(), error) {
	return slices.Repeat([]locker{f}, len(targets)), func() {}, nil
}

func (f *fairLock) failoverLocker(context.Context, target, bool) (locker, func(), error) {
	return f, func() {}, nil
}
func (f *fairLock) memberships() *openMemberships { return &f.openMemberships }

func (f *fairLock) acquire(ctx context.Context) error {
	if f.killed != nil {
		<-f.killed
		f.mu.Lock()
		defer f.mu.Unlock()
		if err := f.fail; err != nil {
			f.fail = nil
			return err
		}
	} else {
		select {
		case f.line <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	time.Sleep(f.delay)
	return nil
}

func (f *fairLock) release(context.Context) error {
	if f.killed == nil {
		<-f.line
	}
	return nil
}

func TestLockJobCountsPerCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &lockJob{Loop: harness.Loop{Window: time.Second, StartAt: time.Now().Add(100 * time.Millisecond)},
			Targets: slices.Repeat([]target{{Lock: "one"}}, 4)}
		result, err := q.Run(t.Context(), newFair(5*time.Millisecond))
		if err != nil {
			t.Fatal(err)
		}
		s := result.(*harness.Sample)
		if s.Done() < 198 || s.Done() > 202 || s.Failed != 0 || len(s.PerCaller) != 4 {
			t.Errorf("%d grants, %v per caller, %d failures", s.Done(), s.PerCaller, s.Failed)
		}
		if slices.Max(s.PerCaller)-slices.Min(s.PerCaller) > 1 {
			t.Errorf("grants of a fair lock: %v", s.PerCaller)
		}
		text, err := json.Marshal(s) // as between processes
		if err != nil {
			t.Fatal(err)
		}
		var other harness.Sample
		if err := json.Unmarshal(text, &other); err != nil {
			t.Fatal(err)
		}
		done := s.Done()
		s.Merge(&other)
		if s.Done() != 2*done || len(s.PerCaller) != 8 || s.Elapsed != time.Second {
			t.Errorf("merged twice: %d grants, %v per caller, in %v", s.Done(), s.PerCaller, s.Elapsed)
		}
	})
}

// TestFailover: the time starts with SIGKILL, and failed attempts are counted.
func TestFailover(t *testing.T) {
	victim := process.Start(t, exec.Command("sleep", "60"))
	f := newFair(50 * time.Millisecond)
	f.killed, f.fail = victim.Ended(), errors.New("no leader")
	q := &failoverJob{Signal: syscall.SIGKILL, PIDs: []int{victim.PID()}, Before: 20 * time.Millisecond, Limit: 20 * time.Second}
	result, err := q.Run(t.Context(), f)
	if err != nil {
		t.Fatal(err)
	}
	if o := result.(*failoverResult); o.Elapsed < 50*time.Millisecond || o.Failed != 1 || o.Error != "no leader" {
		t.Errorf("got %+v, want at least 50 ms", o)
	}
}

func TestFailoverNeedsHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &failoverJob{Signal: syscall.SIGKILL, Before: time.Second, Limit: time.Second}
		if _, err := q.Run(t.Context(), newFair(time.Millisecond)); err == nil {
			t.Error("no error although nothing holds the lock")
		}
	})
}
