package operations_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
)

// stopLog has the records of all nodes.
type stopLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *stopLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *stopLog) want(t *testing.T, phrases ...string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, phrase := range phrases {
		if !strings.Contains(l.text.String(), phrase) {
			t.Errorf("the log lacks %q:\n%s", phrase, &l.text)
		}
	}
}

// withStopLog runs fn with a ready cluster and its warnings.
func withStopLog(t *testing.T, size int, fn func(*testing.T, *kithtest.Cluster, *stopLog)) {
	log := new(stopLog)
	opts := kithtest.Options{Logger: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	kithtest.Virtual(t, size, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		fn(t, c, log)
	})
}

func TestStopWaitsForHolders(t *testing.T) {
	long.Test(t)
	for _, tt := range []struct {
		name string
		how  sim.Holding
		need time.Duration
		stop func(*kith.Node, context.Context) error
		ctx  context.Context
	}{
		{"Leave", sim.AsLeader, 1900 * time.Millisecond, (*kith.Node).Leave, context.Background()},
		{"Leave", sim.AsHolder, 450 * time.Millisecond, (*kith.Node).Leave, context.Background()},
		{"Leave", sim.AsMember, 450 * time.Millisecond, (*kith.Node).Leave, context.Background()},
		{"Retire", sim.AsLeader, 1900 * time.Millisecond, (*kith.Node).Retire, context.Background()},
		{"Leave after ctx", sim.AsShard, 450 * time.Millisecond, (*kith.Node).Leave, sim.CanceledContext()},
		{"Leave after ctx", sim.AsHolder, 450 * time.Millisecond, (*kith.Node).Leave, sim.CanceledContext()},
		{"Retire after ctx", sim.AsLeader, 450 * time.Millisecond, (*kith.Node).Retire, sim.CanceledContext()},
	} {
		t.Run(tt.name+"/"+tt.how.Name, func(t *testing.T) {
			withStopLog(t, 2, func(t *testing.T, c *kithtest.Cluster, _ *stopLog) {
				alpha, bravo := c.Node("alpha"), c.Node("bravo")
				began, finished := make(chan time.Time, 1), make(chan time.Time, 1)
				go tt.how.Run(t.Context(), alpha, func(_ context.Context, stop func() <-chan struct{}) {
					began <- time.Now()
					<-stop()
					if err := alpha.CheckReady(t.Context()); !errors.Is(err, kith.ErrClosed) {
						t.Errorf("readiness during the stop: %v", err)
					}
					time.Sleep(tt.need)
					finished <- time.Now()
				})
				<-began
				go tt.how.Run(t.Context(), bravo, func(context.Context, func() <-chan struct{}) { began <- time.Now() })
				time.Sleep(time.Second)

				sim.Must(t, tt.stop(alpha, tt.ctx))
				if gap := (<-began).Sub(<-finished); gap < 0 || gap > 100*time.Millisecond {
					t.Errorf("the next holder began %v after the former had finished", gap)
				}
				sim.MustSet(t, bravo, "vote", "was handed over")
				if !strings.HasPrefix(tt.name, "Retire") {
					c.AwaitSeen("alpha", membership.StatusLeft)
				}
			})
		})
	}
}

func TestFinishingWorkKeepsItsLocks(t *testing.T) {
	withStopLog(t, 1, func(t *testing.T, c *kithtest.Cluster, _ *stopLog) {
		node, results := c.Node("alpha"), make(chan error, 3)
		finish := func(name string, after time.Duration) error {
			time.Sleep(after)
			held, err := node.Lock(name).Acquire(t.Context())
			if err == nil {
				defer held.Release(t.Context())
				_, err = node.KV().Set(held.Context(), name, nil, kv.IfHeld(held))
			}
			return err
		}

		leading, returned := make(chan struct{}), make(chan error)
		go func() {
			err := node.Group("duty").Lead(t.Context(), 1, func(ctx context.Context) error {
				close(leading)
				<-ctx.Done()
				results <- finish("leader", 100*time.Millisecond)
				_, err := node.KV().Set(t.Context(), "checkpoint", nil, kv.IfHeld(group.MemberOf(ctx)))
				results <- err
				return nil
			})
			if len(results) < cap(results) {
				t.Error("Lead has returned while a handler was finishing")
			}
			returned <- err
		}()
		<-leading
		sim.StartHandler(t, node, "work", func(context.Context) { results <- finish("handler", time.Second) })

		c.Leave("alpha")
		sim.CheckError(t, "Lead", <-returned, kith.Unknown, kith.ErrClosed)
		sim.Must(t, errors.Join(<-results, <-results, <-results))
	})
}

func TestHandlersOfLeaderFinishFirst(t *testing.T) {
	for _, inside := range []bool{false, true} {
		withStopLog(t, 1, func(t *testing.T, c *kithtest.Cluster, _ *stopLog) {
			node, written, left := c.Node("alpha"), make(chan error, 1), make(chan error, 1)
			node.Group("duty").Lead(t.Context(), 1, func(ctx context.Context) error {
				sim.StartHandler(t, node, "work", func(call context.Context) {
					time.Sleep(1800 * time.Millisecond)
					_, err := node.KV().Set(call, "result", nil, kv.IfHeld(group.MemberOf(ctx)))
					written <- err
				})

				if inside {
					left <- node.Leave(ctx)
				} else {
					go func() { left <- node.Leave(t.Context()) }()
				}
				<-ctx.Done()
				return nil
			})
			sim.Must(t, errors.Join(<-written, <-left))
		})
	}
}

func TestStopDoesNotWaitForWaiters(t *testing.T) {
	withStopLog(t, 2, func(t *testing.T, c *kithtest.Cluster, _ *stopLog) {
		alpha, bravo := c.Node("alpha"), c.Node("bravo")
		sim.MustAcquire(t, alpha, "duty")
		for _, n := range []*kith.Node{alpha, bravo} {
			_, err := n.Group("duty").Join(t.Context(), group.Name("idle"))
			sim.Must(t, err)
		}
		for _, how := range []sim.Holding{sim.AsHolder, sim.AsLeader} {
			go how.Run(t.Context(), bravo, func(context.Context, func() <-chan struct{}) { t.Error("a waiter works") })
		}
		time.Sleep(time.Second)

		ended, start := sim.RecordEnd(sim.SessionContext(t, bravo)), time.Now()
		c.Leave("bravo")
		if took := ended().Sub(start); took > 50*time.Millisecond {
			t.Errorf("the session ended after %v", took)
		}
	})
}

func TestLeaveInsideLead(t *testing.T) {
	for name, tt := range map[string]struct {
		derive func(context.Context) context.Context
		most   time.Duration
	}{
		"own context": {func(ctx context.Context) context.Context { return ctx }, time.Second},
		"detached":    {context.WithoutCancel, time.Second},
		"unrelated":   {func(context.Context) context.Context { return context.Background() }, kith.DefaultDrainTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			withStopLog(t, 2, func(t *testing.T, c *kithtest.Cluster, _ *stopLog) {
				alpha := c.Node("alpha")
				err := alpha.Group("duty").Lead(t.Context(), 1, func(ctx context.Context) error {
					ended, start := sim.RecordEnd(sim.SessionContext(t, alpha)), time.Now()
					sim.Must(t, alpha.Leave(tt.derive(ctx)))
					if took := ended().Sub(start); took > tt.most {
						t.Errorf("the session ended after %v", took)
					}
					return nil
				})

				sim.CheckError(t, "Lead", err, kith.Unknown, kith.ErrClosed)
				sim.MustSet(t, c.Node("bravo"), "vote", "was handed over")
				c.AwaitSeen("alpha", membership.StatusLeft)
			})
		})
	}
}

// TestStopIsBounded stops a node on which no work ever returns.
func TestStopIsBounded(t *testing.T) {
	long.Test(t)
	for name, tt := range map[string]struct {
		timeout, most time.Duration
		cutOff        bool
		want          error
	}{
		"patient":          {time.Hour, kith.DefaultDrainTimeout + 13*time.Second, false, nil},
		"patient, cut off": {time.Hour, kith.DefaultDrainTimeout + 13*time.Second, true, nil},
		"deadline":         {time.Second, 4 * time.Second, false, context.DeadlineExceeded},
		"ended":            {0, 3 * time.Second, false, context.DeadlineExceeded},
		"ended, cut off":   {0, 3 * time.Second, true, context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			withStopLog(t, 2, func(t *testing.T, c *kithtest.Cluster, log *stopLog) {
				alpha := c.Node("alpha")
				for _, how := range []sim.Holding{sim.AsHolder, sim.AsLeader} {
					go how.Run(t.Context(), alpha, func(context.Context, func() <-chan struct{}) { <-t.Context().Done() })
				}
				sim.StartHandler(t, alpha, "query", func(context.Context) { <-t.Context().Done() })
				time.Sleep(time.Second)
				if tt.cutOff {
					c.Partition([]string{"alpha"})
				}

				start := time.Now()
				err := alpha.Leave(sim.WithTimeout(t, tt.timeout))
				sim.Must(t, alpha.Close()) // as a deferred call does
				if took := time.Since(start); took > tt.most || !errors.Is(err, tt.want) {
					t.Errorf("Leave returned %v after %v", err, took)
				}

				log.want(t, `holder of lock \"duty\"`, `leader of group \"duty\"`, "handlers=[query]")
				if !tt.cutOff {
					sim.MustAcquire(t, c.Node("bravo"), "duty")
				}
			})
		})
	}
}

func TestCloseEndsTheNodeBeforeItWaits(t *testing.T) {
	withStopLog(t, 3, func(t *testing.T, c *kithtest.Cluster, log *stopLog) {
		alpha, bravo := c.Node("alpha"), c.Node("bravo")
		sim.MustAcquire(t, alpha, "duty")

		result := make(chan error, 1)
		sim.StartHandler(t, alpha, "query", func(context.Context) {
			<-alpha.Context().Done()
			_, err := bravo.Lock("duty").Acquire(sim.WithTimeout(t, time.Minute))
			time.Sleep(2 * time.Second)
			result <- err
		})

		sim.Must(t, alpha.Close())
		if len(result) == 0 {
			t.Error("Close has not waited for the handler")
		}
		sim.Must(t, <-result)
		log.want(t, "handlers=[query]")
	})
}
