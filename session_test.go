package kith_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

// TestKeepKeysMissesNoLoss ends the session at each point of the example's loop.
func TestKeepKeysMissesNoLoss(t *testing.T) {
	for _, name := range []string{"charlie", "observer"} {
		t.Run(name, func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				c.AddObserver("observer")
				checkKeepKeys(t, c, c.Node(name))
			})
		})
	}
}

func checkKeepKeys(t *testing.T, c *kithtest.Cluster, node *kith.Node) {
	keys := []string{"first", "second"}
	count := func() (n int) {
		for _, key := range keys {
			if _, err := c.Node("alpha").KV().Get(t.Context(), key); err == nil {
				n++
			}
		}
		return n
	}
	loseSession := func() {
		c.Partition([]string{node.Name()})
		time.Sleep(3 * kith.DefaultSessionTTL)
		if n := count(); n > 0 {
			t.Errorf("%d keys have outlasted the partition", n)
		}
		c.Heal()
	}

	// Round i loses the session after i keys. The later keys go to a session that the loop has not seen.
	round := 0
	write := func(ctx context.Context) error {
		for i, key := range keys {
			if i == round {
				loseSession()
			}
			if _, err := node.KV().Set(ctx, key, nil, kv.Ephemeral()); err != nil {
				return err
			}
		}
		if round == len(keys) {
			loseSession()
		}
		round++
		return nil
	}

	var loop sync.WaitGroup
	defer loop.Wait()
	ctx, stop := context.WithTimeout(t.Context(), 10*time.Minute)
	defer stop()

	undisturbed := make(chan struct{})
	loop.Go(func() {
		keepKeys(ctx, node, func(ctx context.Context) error {
			err := write(ctx)
			if err == nil && round == len(keys)+2 {
				close(undisturbed)
			}
			return err
		})
	})
	select {
	case <-undisturbed:
	case <-ctx.Done():
		t.Fatal("the loop has missed a loss")
	}
	c.Await("all keys", func() bool { return count() == len(keys) })

	loseSession() // while the loop waits
	c.Await("the keys to return", func() bool { return count() == len(keys) })

	c.Leave(node.Name())
	loop.Wait()
	if n := count(); n > 0 || ctx.Err() != nil {
		t.Errorf("after Leave there are %d keys, and the loop has ended with %v", n, ctx.Err())
	}
}

func TestSessionContext(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		node := c.Node("alpha")
		open := func(patience time.Duration) (context.Context, error) {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			return node.Session(ctx)
		}

		first, err := open(time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * kith.DefaultSessionTTL)
		if again, err := open(time.Minute); err != nil || again != first || first.Err() != nil {
			t.Fatalf("the session has not lasted: %v, %v", err, context.Cause(first))
		}

		c.Partition([]string{"alpha"}, []string{"bravo"}, []string{"charlie"})
		time.Sleep(kith.DefaultSessionTTL)
		if cause := context.Cause(first); !errors.Is(cause, kith.ErrSessionEnded) {
			t.Errorf("without a majority, the cause is %v", cause)
		}
		if _, err := open(kith.DefaultSessionTTL); !errors.Is(err, kith.ErrNoQuorum) {
			t.Errorf("without a majority: %v", err)
		}

		c.Heal()
		second, err := open(time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		c.Kill("alpha")
		if _, err := open(time.Minute); !errors.Is(err, kith.ErrClosed) || !errors.Is(context.Cause(second), kith.ErrClosed) {
			t.Errorf("after Close: %v, and the cause is %v", err, context.Cause(second))
		}
	})
}
