package faults_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/recovery"
	"github.com/kith-go/kith/internal/testutil/disktest"
	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kithtest/replicatest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/tests/sim"
)

// TestRandomJobs runs a queue under kills, partitions, pauses, drains, deploys and restores. No job is
// lost, none runs twice at once, limits hold, each job's writes take effect once, and the queue
// empties when the faults end. After a restore, that holds for the contents of the backup.
func TestRandomJobs(t *testing.T) {
	forSeeds(t, max(*faultsSeeds/2, 1), func(t *testing.T, seed uint64) {
		s := &jobSimulation{
			chance:   rand.New(rand.NewPCG(seed, 0)),
			names:    kithtest.Names(3 + 2*int(seed%4/3)),
			dice:     rand.New(rand.NewPCG(seed, 1)),
			runs:     make(map[int]jobRun),
			promised: make(map[int]bool),
		}
		opts := replicatest.Options(t, replica.Config{}, s.program)
		opts.Seed, opts.Logger = seed, faultsLogger()
		opts.Conditions = memnet.Conditions{Delay: time.Millisecond, Jitter: 3 * time.Millisecond}
		configure := opts.Configure
		opts.Configure = func(name string, cfg *kith.Config) {
			if configure != nil {
				configure(name, cfg)
			}
			if name == "alpha" {
				s.alphaDir.Store(new(cfg.Dir))
			}
		}
		kithtest.Virtual(t, len(s.names), opts, s.run)
	})
}

const jobLimit = 2

// The number of a job says how it behaves.
func isLimitedJob(n int) bool  { return n%5 == 0 }
func isCanceledJob(n int) bool { return n%13 == 0 }
func isDeafJob(n int) bool     { return n%17 == 0 }
func isShortJob(n int) bool    { return n%300 >= 200 }

type jobSimulation struct {
	t        *testing.T
	c        *kithtest.Cluster
	chance   *rand.Rand // of the faults
	names    []string
	alphaDir atomic.Pointer[string]

	backup   []byte
	backedUp map[int]bool // what was promised before the backup began

	mu   sync.Mutex // guards the fields below
	dice *rand.Rand // of the jobs
	runs map[int]jobRun
	era  int // counts the restores
	// promised has the jobs whose Add has returned nil. The value is false once Cancel has returned nil.
	promised map[int]bool
}

// jobRun is the latest run of a job.
type jobRun struct {
	ctx   context.Context // ends at the latest when the function returns
	token kv.Revision
}

func jobQueue(node *kith.Node) *jobs.Queue[int] { return jobs.New[int](node, "q", jobs.Options{}) }

func (s *jobSimulation) program(_ context.Context, r *replica.Replica) error {
	r.Work(jobQueue(r.Node()).Worker(3, func(ctx context.Context, j *jobs.Job[int]) error { return s.work(ctx, r.Node(), j) }))
	return r.Wait()
}

func (s *jobSimulation) work(ctx context.Context, node *kith.Node, j *jobs.Job[int]) error {
	took, fails := s.begin(ctx, j)
	switch n := j.Args; {
	case isShortJob(n):
	case isDeafJob(n): // it ignores its context while its process lives, and then claims success
		wakeup.Sleep(node.Context(), min(10*took, 25*time.Second))
	case !wakeup.Sleep(ctx, took) || fails:
		return errors.New("on purpose")
	}

	if j.Args%3 != 0 { // the others share transactions
		j.Txn.Then(kv.OpAdd(fmt.Sprint("effect/", j.Args), 1))
	}
	return nil
}

// begin checks a new run against the others, and draws its fate.
func (s *jobSimulation) begin(ctx context.Context, j *jobs.Job[int]) (took time.Duration, fails bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() != nil {
		return 0, true
	}

	if last, ok := s.runs[j.Args]; ok && (last.ctx.Err() == nil || j.Token <= last.token) {
		s.t.Errorf("job %d runs with the token %d, after a run with %d whose context has the error %v", j.Args, j.Token, last.token, last.ctx.Err())
	}
	s.runs[j.Args] = jobRun{ctx, j.Token}

	limited := 0
	for n, run := range s.runs {
		if isLimitedJob(n) && run.ctx.Err() == nil {
			limited++
		}
	}
	if limited > jobLimit {
		s.t.Errorf("%d jobs run under a limit of %d", limited, jobLimit)
	}

	took = time.Duration(s.dice.IntN(1500)) * time.Millisecond
	if s.dice.IntN(30) == 0 { // longer than a session's TTL, and than a stop waits
		took = 25 * time.Second
	}
	return took, s.dice.IntN(10) == 0
}

func (s *jobSimulation) run(t *testing.T, c *kithtest.Cluster) {
	s.t, s.c = t, c
	sim.AwaitReady(t, c)

	var adding sync.WaitGroup
	defer adding.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	adding.Go(func() {
		for n := 1; ctx.Err() == nil; n++ {
			if nodes := c.Nodes(); len(nodes) > 0 {
				adding.Go(func() { s.order(nodes[n%len(nodes)], n) })
				adding.Go(func() { s.order(nodes[n/2%len(nodes)], n) }) // a retry
			}
			if !isShortJob(n) {
				wakeup.Sleep(ctx, 400*time.Millisecond)
			}
		}
	})

	for range 10 {
		s.fault()
		time.Sleep(time.Duration(s.chance.IntN(4000)) * time.Millisecond)
	}
	stop()
	adding.Wait()
	sim.AwaitReady(t, c)
	s.check(c.Node("alpha"))
}

// order stores an order together with its job, and cancels some jobs.
func (s *jobSimulation) order(node *kith.Node, n int) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	s.mu.Lock()
	era := s.era
	s.mu.Unlock()
	promise := func(runs bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if era == s.era {
			s.promised[n] = runs
		}
	}

	id, txn := strconv.Itoa(n), kv.Txn().Then(kv.OpAdd(fmt.Sprint("order/", n), 1))
	options := []jobs.Option{jobs.ID(id), jobs.Delay(time.Duration(n%7/5) * time.Second)}
	if isLimitedJob(n) {
		options = append(options, jobs.Limit("prod", jobLimit))
	}
	if _, err := jobQueue(node).AddTo(txn, n, options...); err != nil {
		s.t.Error(err)
	}
	if result, err := node.KV().Commit(ctx, txn); err != nil || !result.Succeeded {
		return
	}

	promise(true)
	if isCanceledJob(n) && wakeup.Sleep(ctx, 300*time.Millisecond) && jobQueue(node).Cancel(ctx, id) == nil {
		promise(false)
	}
}

// fault injects one fault, and ends it. Half of them hit the leader of the queue.
func (s *jobSimulation) fault() {
	c, name := s.c, s.names[s.chance.IntN(len(s.names))]
	if m, err := c.Node(name).Group("kith/jobs/q/leader").Stale().Leader(s.t.Context()); s.chance.IntN(2) == 0 && err == nil && m.Node != "" {
		name = m.Node
	}
	lasts := time.Duration(s.chance.IntN(15_000)) * time.Millisecond
	outage := func(begin func(string), end func(string)) {
		begin(name)
		time.Sleep(lasts)
		end(name)
	}
	restart, heal := func(name string) { c.Restart(name) }, func(string) { c.Heal() }

	faults := []struct {
		name   string
		inject func()
	}{
		{"kill", func() { outage(c.Kill, restart) }},
		{"power loss", func() { outage(c.PowerOff, restart) }},
		{"partition", func() { outage(func(name string) { c.Partition([]string{name}) }, heal) }},
		{"hung disk", func() { outage(c.HangDisk, heal) }},
		{"pause", func() { outage(c.Pause, c.Resume) }},
		{"drain", func() { outage(s.setDrain((*kith.Node).Drain), s.setDrain((*kith.Node).Undrain)) }},
		{"deploy", s.deploy},
		{"power loss everywhere", func() { s.restartAll(c.PowerOff, func() {}) }},
		{"restore", func() { s.backUp(); time.Sleep(lasts); s.restartAll(c.Kill, s.restore) }},
	}
	fault := faults[s.chance.IntN(len(faults))]
	s.t.Logf("%s: %s (%s, %v)", time.Now().Format(time.TimeOnly), fault.name, name, lasts)
	fault.inject()
}

func (s *jobSimulation) setDrain(set func(*kith.Node, context.Context, string) error) func(name string) {
	return func(name string) {
		s.c.Await("the change of a drain", func() bool { return set(s.c.Node(name), s.t.Context(), name) == nil })
	}
}

func (s *jobSimulation) deploy() {
	sim.AwaitReady(s.t, s.c)
	for _, name := range s.names {
		s.c.Leave(name)
		s.c.Restart(name)
		sim.AwaitReady(s.t, s.c)
	}
}

func (s *jobSimulation) restartAll(stop func(string), between func()) {
	for _, name := range s.names {
		stop(name)
	}
	between()
	for _, name := range s.names {
		s.c.Restart(name)
	}
	sim.AwaitReady(s.t, s.c)
}

func (s *jobSimulation) backUp() {
	s.mu.Lock()
	s.backedUp = maps.Clone(s.promised)
	s.mu.Unlock()

	s.c.Await("a backup", func() bool {
		var file bytes.Buffer
		err := s.c.Node("alpha").Backup(s.t.Context(), &file)
		s.backup = file.Bytes()
		return err == nil
	})
}

// restore gives alpha the backup, and the other nodes empty disks.
func (s *jobSimulation) restore() {
	for _, name := range s.names {
		s.c.Wipe(name)
	}
	s.mu.Lock()
	s.promised = s.backedUp
	s.era++
	s.mu.Unlock()

	scratch := s.t.TempDir()
	backup, err := recovery.Read(bytes.NewReader(s.backup))
	s.must(err)
	dir, err := backup.CreateDirectory(scratch, "alpha")
	s.must(err)
	_, err = dir.StartCluster(time.Now())
	s.must(errors.Join(err, dir.Close()))
	s.must(disktest.Import(s.c.Disk("alpha").Mount(), *s.alphaDir.Load(), scratch))
}

func (s *jobSimulation) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *jobSimulation) check(node *kith.Node) {
	t, ctx, q := s.t, s.t.Context(), jobstore.Open(node.Sys(), node.KV(), "q", nil)
	var keys jobstore.Frozen
	s.c.Await("an empty queue", func() bool {
		time.Sleep(time.Second)
		_, _, err := q.RetrySetAside(ctx, "") // the faults can hit one job five times
		s.must(err)
		keys, err = jobstore.Freeze(node.Sys())
		s.must(err)
		left := q.Summarize(keys)
		return left.Waiting+left.Delayed+left.Running+left.SetAside == 0 && left.Workers == len(s.names)
	})
	if off := q.Miscount(keys); off != 0 {
		t.Errorf("the queue's counter is off by %d bytes", off)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for n := range s.promised {
		if _, ok := keys.Get(fmt.Sprint("order/", n)); !ok {
			t.Errorf("order %d is lost", n)
		}
	}

	orders := 0
	for order := range keys.Range("order/", "") {
		orders++
		id := order.Key[len("order/"):]
		n, _ := strconv.Atoi(id)
		job, err := q.Find(keys, id)
		effect, _ := keys.Get("effect/" + id)
		_, ran := s.runs[n]
		runs, promised := s.promised[n]

		want := ""
		if job.State == "succeeded" && n%3 != 0 {
			want = "1"
		}
		switch {
		case err != nil || string(order.Value) != "1":
			t.Errorf("job %d was added %s times: %v", n, order.Value, err)
		case string(effect.Value) != want:
			t.Errorf("job %d has %s, with the effect %q", n, job.State, effect.Value)
		case job.State == "succeeded" && (!ran || promised && !runs), job.State == "canceled" && !isCanceledJob(n):
			t.Errorf("job %d has %s; it has run: %t", n, job.State, ran)
		}
	}
	if orders < 50 {
		t.Errorf("only %d jobs were added", orders)
	}
	t.Logf("%d jobs", orders)
}
