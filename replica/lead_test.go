package replica_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/replica"
)

func (r *running) hasProblem(parts ...string) bool {
	return slices.ContainsFunc(r.node.Status().Problems, func(p string) bool { return containsAll(p, parts) })
}

func TestFailingLeaderStopsNoReplica(t *testing.T) {
	long.Test(t)
	for cause, fail := range map[string]func() error{
		"no database":  func() error { return fmt.Errorf("no database: %w, %w", kv.ErrInvalid, kith.ErrClosed) },
		"returned nil": func() error { return nil },
		"panic: bug":   func() error { panic("bug") },
	} {
		t.Run(cause, func(t *testing.T) {
			virtual(t, 3, func(t *testing.T, c *cluster) {
				var fixed atomic.Bool
				var failures, leaders atomic.Int64
				work := func(ctx context.Context) error {
					if !fixed.Load() {
						failures.Add(1)
						return fail()
					}
					leaders.Add(1)
					return idle(ctx)
				}

				var all []*running
				for _, name := range kithtest.Names(3) {
					all = append(all, c.start(name, replica.Config{}, with(func(r *replica.Replica) {
						r.Lead(r.Node().Group("db"), 1, work)
					})))
				}

				time.Sleep(time.Minute)
				c.wantLogLine("starts again after a pause", "db", cause)
				if n := failures.Load(); n < 3*5 || n > 3*9 {
					t.Errorf("%d attempts in a minute", n)
				}
				for _, r := range all {
					if err := r.probe(); err != nil || !r.hasProblem(`the leader of group "db" has failed`, cause) {
						t.Errorf("/readyz: %v; problems: %q", err, r.node.Status().Problems)
					}
				}

				fixed.Store(true)
				time.Sleep(91 * time.Second)
				if n := leaders.Load(); n != 1 || slices.ContainsFunc(all, func(r *running) bool { return r.hasProblem("db") }) {
					t.Errorf("%d leaders after the fix:\n%s", n, c.Table())
				}
				for _, r := range all {
					r.stopCleanly(t)
				}
			})
		})
	}
}

// Each replica fails only every 90 s, because it waits for the others' turns.
func TestSlowlyFailingLeaderIsReported(t *testing.T) {
	long.Test(t)
	virtual(t, 3, func(t *testing.T, c *cluster) {
		var last *running
		for _, name := range kithtest.Names(3) {
			last = c.start(name, replica.Config{}, with(func(r *replica.Replica) {
				r.Lead(r.Node().Group("db"), 1, func(ctx context.Context) error {
					ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
					defer cancel()
					return idle(ctx)
				})
			}))
		}
		if time.Sleep(5 * time.Minute); !last.hasProblem("3 times in a row") {
			t.Error(c.Table())
		}
	})
}

// A roll-out can change the order of a group, and a stop does not wait for a pause.
func TestRefusedLeaderKeepsTrying(t *testing.T) {
	virtual(t, 3, func(t *testing.T, c *cluster) {
		lead := func(name string, options ...group.Option) *running {
			return c.start(name, replica.Config{}, with(func(r *replica.Replica) { r.Lead(r.Node().Group("db", options...), 1, idle) }))
		}
		if err := c.Node("alpha").Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		alpha, bravo, charlie := lead("alpha"), lead("bravo", group.ByPID(1)), lead("charlie", group.ByPID(1))

		time.Sleep(time.Minute)
		if !bravo.hasProblem("another order") {
			t.Errorf("problems: %q", bravo.node.Status().Problems)
		}
		if took := charlie.stopCleanly(t); took > 3*time.Second {
			t.Errorf("the stop takes %v", took)
		}
		c.Restart("charlie")

		alpha.stopCleanly(t)
		c.Await("bravo leads", func() bool {
			leader, _ := bravo.node.Group("db").Leader(t.Context())
			return leader.Node == "bravo"
		})
	})
}

func TestPreemptionWaitsUntilReady(t *testing.T) {
	virtual(t, 2, func(t *testing.T, c *cluster) {
		led := make(chan string, 2)
		program := with(func(r *replica.Replica) {
			r.Lead(r.Node().Group("db", group.ByPID(1), group.Preempt(30*time.Second)), 1, func(ctx context.Context) error {
				led <- r.Node().Name()
				return idle(ctx)
			})
		})
		c.start("bravo", replica.Config{}, program)
		<-led
		alpha := c.start("alpha", replica.Config{}, program)

		for range 5 {
			time.Sleep(20 * time.Second)
			remove := alpha.node.RequireForReady("database", func() error { return errors.New("it lags") })
			time.Sleep(2 * time.Second)
			remove()
		}

		ready := time.Now()
		if len(led) > 0 || <-led != "alpha" || time.Since(ready).Round(3*time.Second) != 30*time.Second {
			t.Errorf("the leader has changed %v after alpha became ready", time.Since(ready))
		}
		if alpha.node.Duties().Probed.Load() {
			t.Error("the checks count as probes of a load balancer")
		}
	})
}

func TestInvalidLeadAndEach(t *testing.T) {
	each := func(r *replica.Replica, name, prefix string) {
		replica.Each(r, name, kv.Typed[int](r.Node().KV(), prefix, nil), func(context.Context, string, int) error { return nil })
	}
	for want, setUp := range map[string]func(r *replica.Replica){
		"the argument is nil":           func(r *replica.Replica) { r.Lead(nil, 1, idle) },
		"among the first 0":             func(r *replica.Replica) { r.Lead(r.Node().Group("db"), 0, idle) },
		"the name must be":              func(r *replica.Replica) { each(r, "", "a/") },
		"not valid UTF-8":               func(r *replica.Replica) { each(r, "probes", "\xff") },
		`already has the name "probes"`: func(r *replica.Replica) { each(r, "probes", "a/"); each(r, "probes", "b/") },
	} {
		virtual(t, 1, func(t *testing.T, c *cluster) {
			wantError(t, c.start("alpha", replica.Config{}, with(setUp)).wait(), "lead_test.go:", want)
		})
	}
}
