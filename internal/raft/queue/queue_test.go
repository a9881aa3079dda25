package queue_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/replicatest"
)

func TestMain(m *testing.M) { leak.Main(m) }

var errInjected = errors.New("injected")

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func start(t testing.TB, c *replicatest.Cluster) (*replicatest.Node, *queue.Manager) {
	n := c.Join()
	p := queue.New(n, n.Name)
	t.Cleanup(func() { n.Close(); p.Close() })
	return n, p
}

func lockRequest(name string) queue.Request {
	return queue.Request{Kind: statepb.QueueName_LOCK, Queue: name, Limit: 1}
}

func groupRequest(name, member string) queue.Request {
	return queue.Request{Kind: statepb.QueueName_GROUP, Queue: name, Member: member}
}

// TestThousandsOfWaiters: thousands of waiters get a lock in the order of their tokens.
func TestThousandsOfWaiters(t *testing.T) {
	long.Test(t)
	const waiters = 3000 // more than may enter at once
	c := replicatest.New(nil)
	_, first := start(t, c)
	_, second := start(t, c)
	ctx := t.Context()
	var mu sync.Mutex // guards granted
	var granted []uint64
	hold := must(first.Enter(ctx, "enter", lockRequest("a")))
	var wg sync.WaitGroup
	for i := range waiters {
		wg.Go(func() {
			slot, err := []*queue.Manager{first, second}[i%2].Enter(ctx, "enter", lockRequest("a"))
			if err == nil {
				err = slot.Await(ctx, 1)
			}
			if err != nil {
				t.Error(err)
				return
			}
			mu.Lock()
			granted = append(granted, slot.Token())
			mu.Unlock()
			if err := slot.Leave(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	for deadline := time.Now().Add(time.Minute); len(c.Queue(statepb.QueueName_LOCK, "a")) <= waiters; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timeout waiting for slots")
		}
	}
	must(0, hold.Leave(ctx))
	wg.Wait()
	if len(granted) != waiters || !slices.IsSorted(granted) {
		t.Errorf("%d were granted, in order: %v", len(granted), slices.IsSorted(granted))
	}
}

// TestSlotsLeaveTheMiddle: slots between others are revoked, also while the node is behind.
func TestSlotsLeaveTheMiddle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatest.New(nil)
		n, p := start(t, c)
		ctx := t.Context()
		var all []*queue.Slot
		for range 5 {
			all = append(all, must(p.Enter(ctx, "enter", lockRequest("a"))))
		}
		errs := make([]error, 5)
		for i, slot := range all[1:] {
			go func() { errs[i+1] = slot.Await(ctx, 1) }()
		}
		synctest.Wait()
		revoke := func(slot *queue.Slot) {
			if err := p.Revoke(ctx, &statepb.QueueName{Name: "a"}, slot.Token()); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		revoke(all[2])
		if !errors.Is(errs[2], queue.ErrRevoked) {
			t.Errorf("got %v", errs[2])
		}
		n.Delay(true)
		c.Propose(&statepb.Command{Op: &statepb.Command_Revoke{Revoke: &statepb.Revoke{Queue: &statepb.QueueName{Name: "a"}, Token: all[3].Token()}}})
		c.Propose(&statepb.Command{Op: &statepb.Command_Leave{Leave: &statepb.Leave{Queue: &statepb.QueueName{Name: "a"}, Token: all[0].Token()}}})
		n.Delay(false)
		synctest.Wait()
		if !errors.Is(errs[3], queue.ErrRevoked) || context.Cause(all[0].Context()) != queue.ErrLost {
			t.Errorf("got %v and %v", errs[3], context.Cause(all[0].Context()))
		}
		if position, holds := all[1].Position(); position != 0 || !holds || all[1].Context().Err() != nil {
			t.Errorf("at %d: %v", position, context.Cause(all[1].Context()))
		}
		if position, _ := all[3].Position(); position != -1 {
			t.Errorf("a slot that was removed is at %d", position)
		}
		must(0, all[1].Leave(ctx))
		must(0, all[4].Leave(ctx))
		synctest.Wait()
		if n.Subscriptions() != 0 {
			t.Errorf("%d subscriptions are left", n.Subscriptions())
		}
	})
}

// TestAwaitSeveralPositions: a slot can have several calls of Await, for different positions.
func TestAwaitSeveralPositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatest.New(nil)
		_, p := start(t, c)
		ctx := t.Context()
		var all []*queue.Slot
		for i := range 5 {
			all = append(all, must(p.Enter(ctx, "enter", groupRequest("g", fmt.Sprint(i)))))
		}
		var done [6]bool
		for n := 1; n <= 5; n++ {
			go func() {
				must(0, all[4].Await(ctx, n))
				done[n] = true
			}()
		}
		gaveUp, cancel := context.WithCancelCause(ctx)
		cancel(errInjected)
		if err := all[4].Await(gaveUp, 1); err != errInjected {
			t.Errorf("got %v", err)
		}
		for left := range 5 {
			synctest.Wait()
			for n := 1; n <= 5; n++ {
				if done[n] != (n > 4-left) {
					t.Fatalf("%d have left, among the first %d: %v", left, n, done[n])
				}
			}
			must(0, all[left].Leave(ctx))
		}
		synctest.Wait()
		if err := all[4].Await(ctx, 1); err != queue.ErrLeft {
			t.Errorf("got %v", err)
		}
	})
}

// TestChosenNames: a session has one slot with a chosen name. The name is free when the slot has been left.
func TestChosenNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatest.New(nil)
		n, p := start(t, c)
		ctx := t.Context()
		n.AfterPropose = func(_ context.Context, cmd *statepb.Command) error {
			if cmd.GetEnter() != nil {
				time.Sleep(time.Second)
			}
			return nil
		}
		short, cancel := context.WithTimeout(ctx, time.Millisecond)
		defer cancel()
		_, err := p.Enter(short, "enter", groupRequest("g", "m"))
		if !errors.Is(err, context.DeadlineExceeded) || outcome.Of(err) != outcome.NotDone {
			t.Fatal(err)
		}
		slot := must(p.Enter(ctx, "enter", groupRequest("g", "m"))) // after the former one was removed
		slots := c.Queue(statepb.QueueName_GROUP, "g")
		if len(slots) != 1 || slots[0].Token != slot.Token() || slot.Member() != "m" {
			t.Fatalf("got %+v", slots)
		}
		if _, err := p.Enter(ctx, "enter", groupRequest("g", "m")); !errors.Is(err, queue.ErrTaken) {
			t.Errorf("got %v", err)
		}
		must(p.Enter(ctx, "enter", groupRequest("h", "m"))).Abandon()
		must(0, slot.Leave(ctx))
		synctest.Wait()
		if n.Subscriptions() != 0 {
			t.Errorf("%d subscriptions are left", n.Subscriptions())
		}
	})
}

func TestNames(t *testing.T) {
	for member, want := range map[string]string{
		"a#1": "a", "a#1#22": "a#1", "#3": "", "": "", "#": "#", "a#": "a#", "a#b": "a#b", "a#1b": "a#1b", "a#-1": "a#-1",
	} {
		if got := queue.Name(member); got != want {
			t.Errorf("%q is %q, want %q", member, got, want)
		}
	}
}

// TestUnexpectedResult: its outcome is unknown.
func TestUnexpectedResult(t *testing.T) {
	err := queue.Refused("enter", "a", &statepb.Result{Code: statepb.Result_OVERRUN}, 1)
	if outcome.Of(err) != outcome.Unknown {
		t.Errorf("got %v", err)
	}
}

// TestNameIsFreeAtOnce: when a slot was left through another node, its name is free as soon as this node has applied
// that.
func TestNameIsFreeAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatest.New(nil)
		n, p := start(t, c)
		first := must(p.Enter(t.Context(), "enter", groupRequest("g", "name")))
		looking, resume := make(chan struct{}), make(chan struct{})
		synctest.Wait()
		n.AfterView = func() {
			close(looking)
			<-resume
		}
		go c.Propose(&statepb.Command{Op: &statepb.Command_Leave{Leave: &statepb.Leave{
			Queue: &statepb.QueueName{Kind: statepb.QueueName_GROUP, Name: "g"}, Session: first.Session(), Token: first.Token(),
		}}})
		<-looking
		entered := make(chan error)
		go func() {
			second, err := p.Enter(t.Context(), "enter", groupRequest("g", "name"))
			if err == nil && second.Token() <= first.Token() {
				err = fmt.Errorf("it is still the slot with the token %d", first.Token())
			}
			entered <- err
		}()
		synctest.Wait()
		close(resume)
		if err := <-entered; err != nil {
			t.Error(err)
		}
	})
}

// TestCloseWaitsForEnter: no command is proposed after Close has returned.
func TestCloseWaitsForEnter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := start(t, replicatest.New(nil))
		must(n.Session(t.Context()))
		hold := make(chan struct{})
		n.BeforePropose = func(context.Context, *statepb.Command) error {
			<-hold
			return nil
		}
		entered, closed := false, false
		go func() {
			slot, err := p.Enter(t.Context(), "enter", lockRequest("a"))
			if err == nil && slot.Context().Err() == nil {
				t.Error("it has a slot for ever")
			}
			entered = true
		}()
		synctest.Wait()
		n.Close()
		go func() {
			p.Close()
			closed = true
		}()
		synctest.Wait()
		if entered || closed {
			t.Errorf("entered: %v, closed: %v, while the command is on its way", entered, closed)
		}
		close(hold)
		synctest.Wait()
		if !entered || !closed {
			t.Errorf("entered: %v, closed: %v", entered, closed)
		}
	})
}

// TestRefusedEnterLeavesNothing: if an Enter is refused while its caller leaves, a later slot with the same member name stays.
func TestRefusedEnterLeavesNothing(t *testing.T) {
	c := replicatest.New(nil)
	n, manager := start(t, c)
	_, other := start(t, c)
	must(other.Enter(t.Context(), "enter", lockRequest("a")))
	for range 100 {
		ctx, cancel := context.WithCancel(t.Context())
		n.AfterPropose = func(_ context.Context, cmd *statepb.Command) error {
			if e := cmd.GetEnter(); e != nil && e.OnlyIfHeld {
				cancel() // the caller leaves before it has the result
			}
			return nil
		}
		r := lockRequest("a")
		r.Member, r.OnlyIfHeld = "m", true
		if _, err := manager.Enter(ctx, "try", r); err == nil {
			t.Fatal("a held lock was acquired")
		}
		r.OnlyIfHeld = false
		slot := must(manager.Enter(t.Context(), "enter", r))
		if err := slot.Leave(t.Context()); err != nil {
			t.Fatalf("the slot was lost: %v", err)
		}
	}
}
