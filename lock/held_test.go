package lock_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/replicatest"
	"github.com/kith-go/kith/lock"
)

// TestLockLost: the context of a lost lock ends with the cause, and Release returns it.
func TestLockLost(t *testing.T) {
	for _, test := range []struct {
		name    string
		lose    func(c *replicatest.Cluster, n *node, held *lock.Held)
		cause   error
		release error // nil: Release succeeds
		keeps   bool  // the next waiter gets the lock only after Release
	}{
		{"session ended", func(c *replicatest.Cluster, n *node, _ *lock.Held) { c.End(n.SessionID()) }, outcome.ErrSessionEnded, outcome.ErrSessionEnded, false},
		{"revoked", func(_ *replicatest.Cluster, n *node, held *lock.Held) {
			must(0, n.Lock("a").Revoke(context.Background(), held.Token()))
		}, lock.ErrRevoked, nil, true},
		{"revoked twice", func(_ *replicatest.Cluster, n *node, held *lock.Held) {
			must(0, n.Lock("a").Revoke(context.Background(), held.Token()))
			must(0, n.Lock("a").Revoke(context.Background(), held.Token()))
		}, lock.ErrRevoked, nil, true},
		{"removed", func(c *replicatest.Cluster, _ *node, held *lock.Held) {
			c.Propose(&statepb.Command{Op: &statepb.Command_Leave{Leave: &statepb.Leave{
				Queue: &statepb.QueueName{Name: "a"}, Token: held.Token(),
			}}})
		}, lock.ErrLost, lock.ErrLost, false},
		{"snapshot without the session", func(c *replicatest.Cluster, n *node, _ *lock.Held) {
			n.Delay(true)
			c.End(n.SessionID())
			n.Install()
		}, outcome.ErrSessionEnded, outcome.ErrSessionEnded, false},
		{"closed", func(c *replicatest.Cluster, n *node, _ *lock.Held) {
			session := n.SessionID()
			n.Close()
			c.End(session)
		}, outcome.ErrClosed, outcome.ErrClosed, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, n := nodes(t, 2)
				ctx := context.WithValue(t.Context(), key{}, "kept")
				held := must(n[0].Lock("a").Acquire(ctx))
				if held.Context().Value(key{}) != "kept" {
					t.Error("the context lacks the values of Acquire's")
				}
				var next *lock.Held
				go func() {
					next = must(n[1].Lock("a").Acquire(ctx))
					if held.Context().Err() == nil && test.cause != lock.ErrLost { // no API call removes a holder
						t.Error("two hold the lock")
					}
				}()
				synctest.Wait()
				test.lose(c, n[0], held)
				synctest.Wait()
				if cause := context.Cause(held.Context()); !errors.Is(cause, test.cause) {
					t.Fatalf("the cause is %v", cause)
				}
				if (next == nil) != test.keeps {
					t.Fatalf("the next holder is %v", next)
				}
				for range 2 {
					err := held.Release(ctx)
					if test.release == nil && err != nil {
						t.Errorf("release: %v", err)
					} else if test.release != nil {
						wantError(t, err, test.release, outcome.NotDone)
					}
				}
				synctest.Wait()
				if next == nil {
					t.Fatal("the next waiter does not get the lock")
				}
				must(0, next.Release(ctx))
				if slots(c, "a") != 0 {
					t.Error("a slot is left")
				}
				if n[0].Subscriptions()+n[1].Subscriptions() != 0 {
					synctest.Wait()
				}
				if left := n[0].Subscriptions() + n[1].Subscriptions(); left != 0 {
					t.Errorf("%d subscriptions are left", left)
				}
			})
		})
	}
}

type key struct{}

// TestLostLockLeaksNothing: Release need not be called for a lost lock.
func TestLostLockLeaksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := nodes(t, 1)
		must(n[0].Lock("a").Acquire(t.Context()))
		c.End(n[0].SessionID())
		synctest.Wait()
		if left := n[0].Subscriptions(); left != 0 {
			t.Errorf("%d subscriptions are left", left)
		}
	})
}

// TestReleaseIsRepeated: Release repeats the command until the cluster has answered.
func TestReleaseIsRepeated(t *testing.T) {
	for _, lost := range []bool{false, true} { // the command, or only the answer
		synctest.Test(t, func(t *testing.T) {
			c, n := nodes(t, 2)
			held := must(n[0].Lock("a").Acquire(t.Context()))
			failures := 20
			fail := func(_ context.Context, cmd *statepb.Command) error {
				if failures--; cmd.GetLeave() != nil && failures >= 0 {
					return errInjected
				}
				return nil
			}
			if lost {
				n[0].AfterPropose = fail
			} else {
				n[0].BeforePropose = fail
			}
			next := make(chan *lock.Held)
			go func() { next <- must(n[1].Lock("a").Acquire(t.Context())) }()
			synctest.Wait()
			must(0, held.Release(t.Context()))
			must(0, (<-next).Release(t.Context()))
			if failures >= 0 || slots(c, "a") != 0 {
				t.Errorf("%d failures are left, %d slots", failures, slots(c, "a"))
			}
		})
	}
}

// TestReleaseWaitsNoLongerThanItsContext: then it continues in the background.
func TestReleaseWaitsNoLongerThanItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := nodes(t, 1)
		held := must(n[0].Lock("a").Acquire(t.Context()))
		n[0].BeforePropose = func(context.Context, *statepb.Command) error { return errInjected }
		for range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			wantError(t, held.Release(ctx), context.DeadlineExceeded, outcome.Unknown)
		}
		c.End(n[0].SessionID()) // this ends the retries
		wantError(t, held.Release(t.Context()), outcome.ErrSessionEnded, outcome.NotDone)
	})
}

func TestRevoke(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := nodes(t, 3)
		ctx := t.Context()
		held := must(n[0].Lock("a").Acquire(ctx))
		errs := make(chan error)
		go func() {
			_, err := n[1].Lock("a").Acquire(ctx)
			errs <- err
		}()
		synctest.Wait()
		var third *lock.Held
		go func() { third = must(n[2].Lock("a").Acquire(ctx)) }()
		synctest.Wait()
		waiters := must(n[2].Lock("a").Explain(ctx)).Waiters
		must(0, n[2].Lock("a").Revoke(ctx, waiters[0].Token)) // a waiter
		wantError(t, <-errs, lock.ErrRevoked, outcome.NotDone)
		must(0, n[2].Lock("a").Revoke(ctx, held.Token()))
		synctest.Wait()
		if third != nil || context.Cause(held.Context()) != lock.ErrRevoked {
			t.Error("the next waiter got the lock before its release, or the holder's context has not ended")
		}
		must(0, held.Release(ctx))
		synctest.Wait()
		wantError(t, n[1].Lock("a").Revoke(ctx, held.Token()), lock.ErrNotHeld, outcome.NotDone)
		must(0, third.Release(ctx))
		wantError(t, n[1].Lock("a").Revoke(ctx, third.Token()), lock.ErrNotHeld, outcome.NotDone)
		if slots(c, "a") != 0 {
			t.Error("a slot is left")
		}
	})
}
