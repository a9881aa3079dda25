package operations_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// withDrainTimeout runs fn with a ready cluster.
func withDrainTimeout(t *testing.T, size int, timeout time.Duration, fn func(*testing.T, *kithtest.Cluster)) {
	opts := kithtest.Options{
		Logger:    slog.New(slog.DiscardHandler),
		Configure: func(_ string, cfg *kith.Config) { cfg.DrainTimeout = timeout },
	}
	opts.Conditions.Delay = time.Millisecond
	kithtest.Virtual(t, size, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		fn(t, c)
	})
}

// startHolder returns the context of a holder on the node, which calls finish when it is to stop.
func startHolder(t *testing.T, n *kith.Node, how sim.Holding, finish func()) context.Context {
	holds := make(chan context.Context, 1)
	go how.Run(t.Context(), n, func(ctx context.Context, stop func() <-chan struct{}) {
		holds <- ctx
		<-stop()
		finish()
	})
	return <-holds
}

func TestHoldersOutlastRunningHandlers(t *testing.T) {
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		timeout, work time.Duration
		stop          func(*kith.Node, context.Context) error
		ctx           context.Context
	}{
		"Leave":           {0, 1900 * ms, (*kith.Node).Leave, context.Background()},
		"Retire":          {0, 1900 * ms, (*kith.Node).Retire, context.Background()},
		"short timeout":   {300 * ms, 250 * ms, (*kith.Node).Leave, context.Background()},
		"long timeout":    {time.Minute, 1900 * ms, (*kith.Node).Leave, context.Background()},
		"Leave after ctx": {0, 200 * ms, (*kith.Node).Leave, sim.CanceledContext()},
		"Close":           {0, 400 * ms, func(n *kith.Node, _ context.Context) error { return n.Close() }, nil},
	} {
		for _, how := range []sim.Holding{sim.AsLeader, sim.AsHolder, sim.AsMember} {
			t.Run(name+"/"+how.Name, func(t *testing.T) {
				withDrainTimeout(t, 2, tt.timeout, func(t *testing.T, c *kithtest.Cluster) {
					node, written := c.Node("bravo"), make(chan error, 1)
					held := startHolder(t, node, how, func() {})
					sim.StartHandler(t, node, "work", func(context.Context) {
						time.Sleep(tt.work)
						_, err := node.KV().Set(held, "result", nil)
						written <- err
					})

					sim.Must(t, tt.stop(node, tt.ctx))
					sim.Must(t, <-written)
				})
			})
		}
	}
}

// A handler that waits for the end of the leader's context uses up the head start.
func TestLeaderHasItsTimeAfterTheHeadStart(t *testing.T) {
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		timeout, headStart, need time.Duration
		ctx                      context.Context
	}{
		"default":       {0, 2000 * ms, 1950 * ms, context.Background()},
		"short timeout": {300 * ms, 300 * ms, 250 * ms, context.Background()},
		"long timeout":  {time.Minute, 2000 * ms, 59 * time.Second, context.Background()},
		"after ctx":     {0, 250 * ms, 1450 * ms, sim.CanceledContext()},
	} {
		t.Run(name, func(t *testing.T) {
			withDrainTimeout(t, 1, tt.timeout, func(t *testing.T, c *kithtest.Cluster) {
				node, result := c.Node("alpha"), make(chan error, 1)
				session := sim.SessionContext(t, node)
				leading := startHolder(t, node, sim.AsLeader, func() {
					time.Sleep(tt.need)
					result <- context.Cause(session)
				})
				sim.StartHandler(t, node, "poll", func(context.Context) { <-leading.Done() })

				ended, start := sim.RecordEnd(leading), time.Now()
				sim.Must(t, errors.Join(node.Leave(tt.ctx), <-result))
				if took := ended().Sub(start); took != tt.headStart {
					t.Errorf("the head start lasts %v, want %v", took, tt.headStart)
				}
			})
		})
	}
}

// A function removes its handler when it returns, and a call of that handler outlasts the head start.
func TestLeaveWaitsForRemovedHandler(t *testing.T) {
	withDrainTimeout(t, 1, time.Minute, func(t *testing.T, c *kithtest.Cluster) {
		node, result := c.Node("alpha"), make(chan error, 1)
		startHolder(t, node, sim.AsLeader, func() { node.Unhandle("work") })
		sim.StartHandler(t, node, "work", func(ctx context.Context) {
			time.Sleep(10 * time.Second)
			result <- ctx.Err()
		})

		c.Leave("alpha")
		sim.Must(t, <-result)
	})
}

// announceTime bounds Leave after the end of the session. Gossip takes up to two and a half seconds: it picks
// its receivers at random, and an observer has only two rounds a second. The last handlers follow.
const announceTime = 2500*time.Millisecond + 250*time.Millisecond

func TestLeavingNodeHandlesMessagesUntilItHasLeft(t *testing.T) {
	long.Test(t)
	for name, tt := range map[string]struct {
		observer bool
		timeout  time.Duration
		ctx      context.Context
		busy     bool // a handler uses up the whole timeout
	}{
		"peer":         {ctx: context.Background()},
		"observer":     {ctx: context.Background(), observer: true},
		"long timeout": {ctx: context.Background(), timeout: time.Minute},
		"busy":         {ctx: context.Background(), busy: true},
		"after ctx":    {ctx: sim.CanceledContext()},
	} {
		t.Run(name, func(t *testing.T) {
			withDrainTimeout(t, 3, tt.timeout, func(t *testing.T, c *kithtest.Cluster) {
				leaver := c.Node("charlie")
				if tt.observer {
					leaver = c.AddObserver("web")
				}
				c.AwaitSeen(leaver.Name(), membership.StatusAlive)
				session := sim.SessionContext(t, leaver)

				var handled atomic.Int64
				sim.Must(t, leaver.Handle("notice", func(ctx context.Context, m transport.Message) (transport.Message, error) {
					time.Sleep(100 * time.Millisecond) // so that some always run
					_, err := leaver.KV().Set(ctx, "notice", nil)
					if err == nil {
						handled.Add(1)
					}
					return m, err
				}))
				want := 250 * time.Millisecond // the running handlers, and then the first late ones
				if tt.busy {
					sim.StartHandler(t, leaver, "poll", func(ctx context.Context) { <-ctx.Done() })
					want += kith.DefaultDrainTimeout
				}

				var sender sync.WaitGroup
				var accepted int64
				sender.Go(func() {
					var err error
					if accepted, err = sim.SendToMembers(t.Context(), c.Node("alpha"), leaver.Name()); err != nil {
						t.Error(err)
					}
				})
				time.Sleep(time.Second)

				ended, start := sim.RecordEnd(session), time.Now()
				sim.Must(t, leaver.Leave(tt.ctx))
				if passed, took := ended().Sub(start), time.Since(start); passed > want || took > want+announceTime {
					t.Errorf("the session ends after %v, and Leave after %v", passed, took)
				}
				if sender.Wait(); handled.Load() != accepted {
					t.Errorf("%d of %d messages are handled", handled.Load(), accepted)
				}
			})
		})
	}
}

// The handlers of the last one-way messages work under their locks, and leave none behind. They do not
// delay the end of the node's first session, or revive a loop that the stop has ended.
func TestLateMessagesGetLocks(t *testing.T) {
	withDrainTimeout(t, 3, 0, func(t *testing.T, c *kithtest.Cluster) {
		leaver := c.Node("charlie")
		session := sim.SessionContext(t, leaver)

		var handled atomic.Int64
		sim.Must(t, leaver.Handle("notice", func(ctx context.Context, m transport.Message) (transport.Message, error) {
			held, err := leaver.Lock(fmt.Sprint("order/", handled.Add(1))).Acquire(ctx)
			if err == nil {
				time.Sleep(50 * time.Millisecond)
				err = context.Cause(held.Context())
			}
			if err != nil {
				t.Errorf("a handler fails: %v", err)
				return m, err
			}

			if session.Err() == nil {
				return m, held.Release(ctx)
			}
			if _, err := leaver.Lock("loop").TryAcquire(t.Context()); !errors.Is(err, kith.ErrClosed) {
				t.Errorf("other work takes a lock after the stop: %v", err)
			}
			return m, nil
		}))

		accepted := make(chan int64)
		go func() {
			n, _ := sim.SendToMembers(t.Context(), c.Node("alpha"), leaver.Name())
			accepted <- n
		}()
		time.Sleep(time.Second)

		ended, start := sim.RecordEnd(session), time.Now()
		sim.Must(t, leaver.Leave(t.Context()))
		if n, passed := <-accepted, ended().Sub(start); handled.Load() != n || passed > 200*time.Millisecond {
			t.Errorf("%d of %d messages are handled, and the session ends after %v", handled.Load(), n, passed)
		}
		if _, err := c.Node("alpha").Lock(fmt.Sprint("order/", handled.Load())).TryAcquire(t.Context()); err != nil {
			t.Errorf("the last lock is left behind: %v", err)
		}
	})
}

func TestSendWaitsForTheNextRun(t *testing.T) {
	withDrainTimeout(t, 2, 0, func(t *testing.T, c *kithtest.Cluster) {
		c.Leave("bravo")
		time.Sleep(time.Second)

		sent := make(chan error, 1)
		go func() { sent <- c.Node("alpha").Send(t.Context(), "bravo", "notice", nil) }()
		if time.Sleep(time.Second); len(sent) > 0 {
			t.Fatalf("Send to a node that has left: %v", <-sent)
		}
		c.Restart("bravo")
		sim.Must(t, <-sent)
	})
}

func TestGraceOfClose(t *testing.T) {
	const grace = 500 * time.Millisecond
	closeNode := func(c *kithtest.Cluster) { c.Node("alpha").Close() }
	for name, tt := range map[string]struct {
		holds, runs time.Duration // for how long after the stop the lock is held, and the handler runs
		stop        func(*kithtest.Cluster)
		want        time.Duration
	}{
		"no handler":      {time.Minute, 0, closeNode, 0},
		"no lock":         {0, time.Minute, closeNode, 0},
		"handler returns": {time.Minute, grace / 5, closeNode, grace / 5},
		"lock released":   {grace / 5, time.Minute, closeNode, grace / 5},
		"both go on":      {time.Minute, time.Minute, closeNode, grace},
		"killed":          {time.Minute, time.Minute, func(c *kithtest.Cluster) { c.Kill("alpha") }, 0},
		"during Leave": {time.Minute, time.Minute, func(c *kithtest.Cluster) {
			go c.Node("alpha").Leave(context.Background())
			time.Sleep(time.Millisecond)
			closeNode(c)
		}, grace},
	} {
		t.Run(name, func(t *testing.T) {
			withDrainTimeout(t, 1, 0, func(t *testing.T, c *kithtest.Cluster) {
				node := c.Node("alpha")
				ended := sim.RecordEnd(sim.SessionContext(t, node))
				if tt.holds > 0 {
					held := sim.MustAcquire(t, node, "duty")
					defer time.AfterFunc(tt.holds, func() { held.Release(t.Context()) }).Stop()
				}
				if tt.runs > 0 {
					sim.StartHandler(t, node, "work", func(context.Context) { time.Sleep(tt.runs) })
				}

				start := time.Now()
				tt.stop(c)
				if took := ended().Sub(start); took < tt.want || took > tt.want+20*time.Millisecond {
					t.Errorf("the session ends after %v, want %v", took, tt.want)
				}
			})
		})
	}
}
