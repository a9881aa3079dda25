package lock_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/replicatest"
	"github.com/kith-go/kith/lock"
)

// scenario is a sequence of steps on a lock and its cluster.
type scenario struct {
	limits []int // of the contenders, in turn
	steps  []step
}

type step struct {
	do  string
	who int // index of a contender, node or slot, depending on do
	n   int
}

func (s step) String() string { return fmt.Sprintf("%s %d %d", s.do, s.who, s.n) }

const (
	nodeCount      = 3
	contenderCount = 9 // three on each node
)

var stepKinds = []string{
	"acquire", "acquire", "acquire", "acquire", "try", "cancel", "release", "release", "release",
	"end", "revoke", "delay", "catch up", "refuse", "lose", "install", "check", "check",
}

func drawScenario(t *rapid.T) scenario {
	s := scenario{limits: rapid.SliceOfN(rapid.IntRange(1, 3), 1, 2).Draw(t, "limits")}
	for range rapid.IntRange(1, 60).Draw(t, "steps") {
		s.steps = append(s.steps, step{
			do:  rapid.SampledFrom(stepKinds).Draw(t, "do"),
			who: rapid.IntRange(0, contenderCount-1).Draw(t, "who"),
			n:   rapid.IntRange(1, 3).Draw(t, "n"),
		})
	}
	return s
}

// simulation runs a scenario on a cluster.
type simulation struct {
	cluster    *replicatest.Cluster
	nodes      []*node
	faults     []*proposalFaults
	contenders []*contender
	exclusive  bool // the limit of all is 1

	mu        sync.Mutex         // guards the fields below
	live      map[*lock.Held]int // with the limits of the callers
	tokens    []uint64           // in the order in which they were granted
	violation error
	grants    int
}

// proposalFaults says how many of a node's next proposals are refused, or lose their answer.
type proposalFaults struct{ refuse, lose atomic.Int32 }

func injectedError(left *atomic.Int32, cmd *statepb.Command) error {
	if (cmd.GetEnter() != nil || cmd.GetLeave() != nil) && left.Add(-1) >= 0 {
		return errInjected
	}
	return nil
}

// contender is a client of the lock.
type contender struct {
	node  *node
	lock  *lock.Lock
	limit int

	// Guarded by the simulation's mu.
	busy   bool
	cancel context.CancelFunc
	held   *lock.Held
}

func newSimulation(limits []int) *simulation {
	w := &simulation{cluster: replicatest.New(nil), exclusive: slices.Max(limits) == 1, live: make(map[*lock.Held]int)}
	for range nodeCount {
		n, t := w.cluster.Join(), new(proposalFaults)
		n.BeforePropose = func(_ context.Context, cmd *statepb.Command) error { return injectedError(&t.refuse, cmd) }
		n.AfterPropose = func(_ context.Context, cmd *statepb.Command) error { return injectedError(&t.lose, cmd) }
		w.nodes, w.faults = append(w.nodes, n), append(w.faults, t)
	}
	for i := range contenderCount {
		n, limit := w.nodes[i%nodeCount], limits[i%len(limits)]
		w.contenders = append(w.contenders, &contender{node: n, lock: n.Lock("a", lock.Limit(limit)), limit: limit})
	}
	return w
}

func (w *simulation) fail(format string, args ...any) {
	if w.violation == nil {
		w.violation = fmt.Errorf(format, args...)
	}
}

// acquire requests the lock for c in the background.
func (w *simulation) acquire(c *contender, try bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.busy || c.held != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	c.busy, c.cancel = true, cancel
	go func() {
		defer cancel()
		acquire := c.lock.Acquire
		if try {
			acquire = c.lock.TryAcquire
		}
		held, err := acquire(ctx)
		w.mu.Lock()
		defer w.mu.Unlock()
		if c.busy = false; err != nil {
			w.check(err)
			return
		}
		c.held = held
		w.granted(held, c.limit)
	}()
}

// granted is called with mu held, at the moment of a grant.
func (w *simulation) granted(held *lock.Held, limit int) {
	maps.DeleteFunc(w.live, func(h *lock.Held, _ int) bool { return h.Context().Err() != nil })
	w.grants++
	if held.Context().Err() == nil {
		w.live[held] = limit
	}
	for _, limit := range w.live {
		if len(w.live) > limit {
			w.fail("%d callers hold the lock, although one of them has the limit %d", len(w.live), limit)
		}
	}
	switch {
	case slices.Contains(w.tokens, held.Token()):
		w.fail("the token %d was granted twice", held.Token())
	case w.exclusive && len(w.tokens) > 0 && held.Token() < w.tokens[len(w.tokens)-1]:
		w.fail("the token %d after %v", held.Token(), w.tokens)
	}
	w.tokens = append(w.tokens, held.Token())
}

// check checks the error of an acquire.
func (w *simulation) check(err error) {
	if outcome.Of(err) != outcome.NotDone {
		w.fail("an acquire with the outcome %v: %w", outcome.Of(err), err)
	}
	for _, known := range []error{errInjected, context.Canceled, lock.ErrHeld, lock.ErrRevoked, outcome.ErrSessionEnded} {
		if errors.Is(err, known) {
			return
		}
	}
	w.fail("an acquire: %w", err)
}

func (w *simulation) release(c *contender) {
	w.mu.Lock()
	held := c.held
	c.held = nil
	if held != nil {
		delete(w.live, held)
	}
	w.mu.Unlock()
	if held == nil {
		return
	}
	err := held.Release(context.Background())
	if err != nil && !errors.Is(err, errInjected) && !errors.Is(err, outcome.ErrSessionEnded) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.fail("release: %w", err)
	}
}

func (w *simulation) do(s step) {
	c, n := w.contenders[s.who], w.nodes[s.who%nodeCount]
	switch s.do {
	case "acquire", "try":
		w.acquire(c, s.do == "try")
	case "cancel":
		w.mu.Lock()
		if c.busy {
			c.cancel()
		}
		w.mu.Unlock()
	case "release":
		go w.release(c)
	case "end":
		if id := n.SessionID(); id != 0 {
			w.cluster.End(id)
		}
	case "revoke":
		if all := w.cluster.Queue(statepb.QueueName_LOCK, "a"); len(all) > 0 {
			err := n.Lock("a").Revoke(context.Background(), all[s.who%len(all)].Token)
			if err != nil && !errors.Is(err, lock.ErrNotHeld) {
				w.mu.Lock()
				w.fail("revoke: %w", err)
				w.mu.Unlock()
			}
		}
	case "delay":
		n.Delay(true)
	case "catch up":
		n.Delay(false)
	case "refuse":
		w.faults[s.who%nodeCount].refuse.Store(int32(s.n))
	case "lose":
		w.faults[s.who%nodeCount].lose.Store(int32(s.n))
	case "install":
		n.Install()
	case "check":
		w.checkQuiet()
	}
	if s.n == 1 {
		synctest.Wait()
	}
}

// checkQuiet waits until the cluster is idle, and checks that the holders in the replicated
// state, except for revoked ones, are those whose context has not ended.
func (w *simulation) checkQuiet() {
	for _, n := range w.nodes {
		n.Delay(false)
	}
	time.Sleep(time.Minute) // enough for all retries in the background
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	var hold, live []uint64
	all := w.cluster.Queue(statepb.QueueName_LOCK, "a")
	least := math.MaxInt
	for i, s := range all {
		if least = min(least, int(s.Limit)); i < least && !s.Revoked {
			hold = append(hold, s.Token)
		}
		if i > 0 && all[i-1].Token >= s.Token {
			w.fail("wrong order in the queue: %v", all)
		}
	}
	for h := range w.live {
		if h.Context().Err() == nil {
			live = append(live, h.Token())
		}
	}
	if slices.Sort(live); !slices.Equal(hold, live) {
		w.fail("the replicated state has the holders %v, but the contexts of %v are live", hold, live)
	}
}

// finish ends all faults and requests, and checks that nothing is left.
func (w *simulation) finish() {
	for _, t := range w.faults {
		t.refuse.Store(0)
		t.lose.Store(0)
	}
	for range 2 { // the second round releases what was granted after the first
		w.checkQuiet()
		for _, c := range w.contenders {
			w.mu.Lock()
			if c.busy {
				c.cancel()
			}
			w.mu.Unlock()
			w.release(c)
		}
	}
	w.checkQuiet()
	if all := w.cluster.Queue(statepb.QueueName_LOCK, "a"); len(all) > 0 {
		w.fail("left in the queue: %v", all)
	}
	for _, n := range w.nodes {
		if left := n.Subscriptions(); left > 0 {
			w.fail("%s: %d subscriptions are left", n.Name, left)
		}
		n.Close()
	}
}

// TestRandomFaults checks that there are never more holders than the limit, that tokens grow, that
// each holder's Acquire returns, and that the queue is empty in the end: with cancelled
// requests, expired sessions, lost answers, revocations, and nodes that are behind or install a
// snapshot.
func TestRandomFaults(t *testing.T) {
	grants := 0
	rapid.Check(t, func(rt *rapid.T) {
		s := drawScenario(rt)
		var w *simulation
		synctest.Test(t, func(t *testing.T) {
			w = newSimulation(s.limits)
			for _, step := range s.steps {
				w.do(step)
			}
			w.finish()
		})
		if w.violation != nil {
			rt.Fatalf("limits %v, %v: %v", s.limits, s.steps, w.violation)
		}
		grants += w.grants
	})
	if grants < 100 && !testing.Short() { // with -short, rapid draws a fifth of the scenarios
		t.Errorf("only %d grants", grants)
	}
}
