package lock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/kith-go/kith/internal/testutil/replicatest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
)

// cluster starts two nodes; in a program, each of them is a kith.Node.
func cluster() (alpha, bravo *node, stop func()) {
	c := replicatest.New(nil)
	alpha, bravo = c.Join(), c.Join()
	return alpha, bravo, func() { alpha.Close(); bravo.Close() }
}

func Example() {
	alpha, bravo, stop := cluster()
	defer stop()
	ctx := context.Background()

	held, err := alpha.Lock("migrate").Acquire(ctx)
	if err != nil {
		fmt.Println(err)
		return
	}
	// Do the protected work with held.Context().
	fmt.Println("working:", held.Context().Err() == nil)

	_, err = bravo.Lock("migrate").TryAcquire(ctx)
	if other, ok := errors.AsType[*lock.HeldError](err); ok {
		fmt.Println("held by", other.Holder.Name)
	}
	if err := held.Release(context.WithoutCancel(ctx)); err != nil {
		fmt.Println(err)
	}
	fmt.Println("the cause:", context.Cause(held.Context()))
	// Output:
	// working: true
	// held by alpha
	// the cause: kith: released
}

// register is a store outside kith. It keeps the fence with the data, and checks and writes in
// one critical section.
type register struct {
	mu    sync.Mutex
	fence lock.Fence
	value string
}

func (r *register) write(token uint64, value string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.fence.Check(token); err != nil {
		return err
	}
	r.value = value
	return nil
}

// A holder writes after a pause that was longer than its session. The store refuses the write,
// because it has seen the token of the next holder.
func ExampleFence() {
	alpha, bravo, stop := cluster()
	defer stop()
	ctx := context.Background()
	var store register

	first, _ := alpha.Lock("writer").Acquire(ctx)
	fmt.Println("alpha:", store.write(first.Token(), "of alpha"))

	alpha.Cluster().End(alpha.SessionID()) // alpha is paused, and its session runs out

	second, _ := bravo.Lock("writer").Acquire(ctx)
	fmt.Println("bravo:", store.write(second.Token(), "of bravo"))

	err := store.write(first.Token(), "of alpha, late")
	_, stale := errors.AsType[*lock.StaleTokenError](err)
	fmt.Println("alpha, late, is refused:", stale)
	fmt.Println("it is still", store.value)
	// Output:
	// alpha: <nil>
	// bravo: <nil>
	// alpha, late, is refused: true
	// it is still of bravo
}

// For kith's own keys there is no need for a fence: the write itself depends on the
// lock.
func ExampleHeld_Fence() {
	alpha, bravo, stop := cluster()
	defer stop()
	ctx := context.Background()

	first, _ := alpha.Lock("writer").Acquire(ctx)
	alpha.Cluster().End(alpha.SessionID())
	_, _ = bravo.Lock("writer").Acquire(ctx)

	_, err := alpha.KV().Set(ctx, "config", []byte("late"), kv.IfHeld(first))
	fmt.Println(errors.Is(err, kv.ErrNotHeld))
	// Output: true
}

// At most three callers hold the lock at a time.
func ExampleLimit() {
	alpha, _, stop := cluster()
	defer stop()
	ctx := context.Background()
	for range 3 {
		_, _ = alpha.Lock("workers", lock.Limit(3)).Acquire(ctx)
	}
	_, err := alpha.Lock("workers", lock.Limit(3)).TryAcquire(ctx)
	fmt.Println(errors.Is(err, lock.ErrHeld))
	// Output: true
}
