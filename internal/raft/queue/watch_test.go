package queue_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/replicatest"
)

// TestHandoverCost: a handover compares as many slots with 300 waiters as with 30, if they share a
// manager and if each has its own.
func TestHandoverCost(t *testing.T) {
	for name, r := range map[string]queue.Request{
		"lock":          {Kind: statepb.QueueName_LOCK, Limit: 1},
		"semaphore":     {Kind: statepb.QueueName_LOCK, Limit: 3},
		"group":         {Kind: statepb.QueueName_GROUP},
		"group, by PID": {Kind: statepb.QueueName_GROUP, Limit: 2, Precedence: 7},
	} {
		for _, shared := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/one manager: %v", name, shared), func(t *testing.T) {
				few, many := handoverCost(t, r, 30, shared), handoverCost(t, r, 300, shared)
				if few == 0 || many != few {
					t.Errorf("compared %d slots with 30 waiters, %d with 300", few, many)
				}
			})
		}
	}
}

// handoverCost returns the number of comparisons in 20 handovers.
func handoverCost(t *testing.T, r queue.Request, waiters int, oneManager bool) (compared uint64) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := start(t, replicatest.New(nil))
		watches := queue.NewWatches(n)
		first := max(int(r.Limit), 1)

		var manager *queue.Manager
		var slots []*queue.Slot
		var granted atomic.Int64
		for i := range waiters {
			if manager == nil || !oneManager {
				manager = queue.NewSharing(n, "client", watches)
			}
			r.Queue, r.Member = "q", fmt.Sprint(i)
			slot := must(manager.Enter(t.Context(), "enter", r))
			slots = append(slots, slot)
			go func() {
				if slot.Await(t.Context(), first) == nil {
					granted.Add(1)
				}
			}()
		}
		synctest.Wait()

		before := slots[0].Compared()
		for i, slot := range slots[:20] {
			must(0, slot.Leave(t.Context()))
			synctest.Wait()
			if got, want := int(granted.Load()), first+i+1; got != want {
				t.Fatalf("%d slots were granted, want %d", got, want)
			}
		}
		compared = slots[0].Compared() - before

		if n.Subscriptions() != 1 {
			t.Errorf("%d subscriptions, want 1", n.Subscriptions())
		}
	})
	return compared
}

// TestCostDoesNotDependOnHolders: a slot of another node comes and waits, and a holder makes room.
func TestCostDoesNotDependOnHolders(t *testing.T) {
	cost := func(r queue.Request, holders int) (compared uint64) {
		synctest.Test(t, func(t *testing.T) {
			c := replicatest.New(nil)
			_, manager := start(t, c)
			_, other := start(t, c)

			var holder *queue.Slot
			for range holders {
				holder = must(manager.Enter(t.Context(), "enter", r))
				must(0, holder.Await(t.Context(), holders))
			}
			synctest.Wait()
			before := holder.Compared()

			waiter := must(other.Enter(t.Context(), "enter", r))
			granted := make(chan error)
			go func() { granted <- waiter.Await(t.Context(), holders) }()
			synctest.Wait()
			must(0, holder.Leave(t.Context()))
			must(0, <-granted)

			compared = holder.Compared() - before + waiter.Compared()
		})
		return compared
	}

	const holders = 300
	for name, r := range map[string]queue.Request{
		"semaphore":     {Queue: "q", Kind: statepb.QueueName_LOCK, Limit: holders},
		"group":         {Queue: "q", Kind: statepb.QueueName_GROUP},
		"group, by PID": {Queue: "q", Kind: statepb.QueueName_GROUP, Limit: holders, Precedence: 7},
	} {
		if compared := cost(r, holders); compared > holders/10 {
			t.Errorf("%s: compared %d slots beside %d holders", name, compared, holders)
		}
	}
}

// followed is a slot with a call of Await.
type followed struct {
	*queue.Slot
	n       int
	granted atomic.Bool
}

// TestWatchFollowsTheState: after any changes, applied one by one, together or from a snapshot,
// each slot's context and waits agree with the queue.
func TestWatchFollowsTheState(t *testing.T) {
	type step struct {
		do       string
		slot, n  int
		together int
	}
	steps := rapid.Custom(func(t *rapid.T) step {
		return step{
			do:       rapid.SampledFrom([]string{"enter", "enter", "await", "remove", "revoke", "delay", "resume", "install", "churn"}).Draw(t, "do"),
			slot:     rapid.IntRange(0, 20).Draw(t, "slot"),
			n:        rapid.IntRange(1, 5).Draw(t, "n"),
			together: rapid.SampledFrom([]int{1, 1, 1, 70}).Draw(t, "together"),
		}
	})

	rapid.Check(t, func(rt *rapid.T) {
		limit := rapid.SampledFrom([]uint64{0, 1, 2, 3, 6}).Draw(rt, "limit")
		script := rapid.SliceOfN(steps, 10, 30).Draw(rt, "steps")

		var failure error
		synctest.Test(t, func(t *testing.T) {
			c := replicatest.New(nil)
			n, manager := start(t, c)
			_, other := start(t, c)
			name := &statepb.QueueName{Kind: statepb.QueueName_GROUP, Name: "g"}
			enter := func(m *queue.Manager, precedence int) *queue.Slot {
				r := queue.Request{Kind: name.Kind, Queue: name.Name, Limit: limit, Precedence: uint64(precedence)}
				return must(m.Enter(t.Context(), "enter", r))
			}

			slots := []*queue.Slot{enter(manager, 0)}
			var waits []*followed
			for _, s := range script {
				slot := slots[s.slot%len(slots)]
				switch s.do {
				case "enter":
					slots = append(slots, enter(manager, s.n))
				case "await":
					f := &followed{Slot: slot, n: s.n}
					waits = append(waits, f)
					go func() { f.granted.Store(f.Await(t.Context(), f.n) == nil) }()
				case "remove":
					c.Propose(&statepb.Command{Op: &statepb.Command_Leave{Leave: &statepb.Leave{Queue: name, Token: slot.Token()}}})
				case "revoke":
					c.Propose(&statepb.Command{Op: &statepb.Command_Revoke{Revoke: &statepb.Revoke{Queue: name, Token: slot.Token()}}})
				case "delay", "resume":
					n.Delay(s.do == "delay")
				case "install":
					n.Install()
				case "churn":
					for range s.together {
						must(0, enter(other, s.n).Leave(t.Context()))
					}
				}

				synctest.Wait()
				n.View(func(m *state.Machine) {
					q, _ := m.Queue(name.Kind, name.Name)
					waits, failure = compare(q, slots, waits)
				})
				if failure != nil {
					return
				}
			}
		})
		if failure != nil {
			rt.Fatal(failure)
		}
	})
}

// compare checks slots and waits against q. It returns the waits that continue.
func compare(q state.Queue, slots []*queue.Slot, waits []*followed) (open []*followed, err error) {
	position := func(s *queue.Slot) int {
		return slices.IndexFunc(q.Slots, func(in *state.Slot) bool { return in.Token == s.Token() && !in.Revoked })
	}

	for _, s := range slots {
		if cause := context.Cause(s.Context()); (cause == nil) != (position(s) >= 0) {
			return nil, fmt.Errorf("slot %d is at %d, and its context has the cause %v", s.Token(), position(s), cause)
		}
	}

	for _, f := range waits {
		i := position(f.Slot)
		if i < 0 {
			continue
		}
		if want := i < min(f.n, q.Holding()); f.granted.Load() != want {
			return nil, fmt.Errorf("slot %d is at %d and waits for the first %d: granted is not %v", f.Token(), i, f.n, want)
		}
		if !f.granted.Load() {
			open = append(open, f)
		}
	}
	return open, nil
}
