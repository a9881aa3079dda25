package replica_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/service"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

func TestOrderOfStop(t *testing.T) {
	virtual(t, 3, func(t *testing.T, c *cluster) {
		ended := make(chan string, 10)
		r := c.start("alpha", replica.Config{}, func(life context.Context, r *replica.Replica) error {
			defer func() { ended <- "deferred call" }()
			node := r.Node()

			r.Go(func(ctx context.Context) error {
				defer func() { ended <- "worker" }()
				<-ctx.Done()
				if node.Context().Err() == nil || life.Err() == nil || ctx.Value(testKey{}) != "alpha" {
					return errors.New("the worker has the wrong context")
				}
				return nil
			})
			r.Go(func(ctx context.Context) error {
				return node.Group("g").Lead(ctx, 1, func(ctx context.Context) error {
					defer func() { ended <- "leader" }()
					return idle(ctx)
				})
			})
			r.Go(func(ctx context.Context) error {
				return node.Shards("s", 1).Run(ctx, func(_ context.Context, s *shard.Shard) error {
					<-s.Draining()
					ended <- "shard"
					return nil
				})
			})
			r.Accept(func(ctx context.Context, stop <-chan struct{}) error {
				defer func() { ended <- "consumer" }()
				<-stop
				time.Sleep(9 * time.Second)
				return errors.Join(life.Err(), useLock(ctx, node))
			})
			return r.Wait()
		})
		time.Sleep(time.Minute)

		r.stopCleanly(t)
		close(ended)
		var got []string
		for name := range ended {
			got = append(got, name)
		}
		if want := []string{"consumer", "shard", "leader", "worker", "deferred call"}; !slices.Equal(got, want) {
			t.Errorf("the work has ended in the order %q, want %q", got, want)
		}
		c.AwaitSeen("alpha", membership.StatusLeft)
	})
}

func TestLinger(t *testing.T) {
	tests := []struct {
		name            string
		setting         *time.Duration
		accepts, probed bool
		want            time.Duration
	}{
		{name: "behind a balancer", accepts: true, probed: true, want: 8 * time.Second},
		{name: "on a laptop", accepts: true},
		{name: "nothing from outside", probed: true},
		{name: "zero", setting: new(time.Duration(0)), accepts: true, probed: true},
		{name: "negative", setting: new(-time.Second), accepts: true, probed: true},
		{name: "set", setting: new(20 * time.Second), want: 20 * time.Second},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			virtual(t, 1, func(t *testing.T, c *cluster) {
				r := c.start("alpha", replica.Config{Linger: tt.setting}, with(func(r *replica.Replica) {
					if tt.accepts {
						r.Accept(untilStop)
					}
				}))
				time.Sleep(time.Minute) // the node's own checks are no probes
				if tt.probed {
					r.probe()
				}

				if took := r.stopCleanly(t); took < tt.want || took > tt.want+3*time.Second {
					t.Errorf("the stop took %v, want a linger of %v", took, tt.want)
				}
			})
		})
	}
}

func TestResultsDuringStop(t *testing.T) {
	for result, fails := range map[error]bool{
		nil:                      false,
		context.Canceled:         false,
		kith.ErrClosed:           false,
		kith.ErrSessionEnded:     false,
		net.ErrClosed:            false,
		context.DeadlineExceeded: true,
		errBroken:                true,

		errors.Join(context.Canceled, kith.ErrClosed):   false,
		fmt.Errorf("%w: %w", kith.ErrClosed, errBroken): false, // the end of the node, with its cause
		errors.Join(context.Canceled, errBroken):        true,
	} {
		virtual(t, 1, func(t *testing.T, c *cluster) {
			r := c.start("alpha", replica.Config{}, with(func(r *replica.Replica) {
				r.Go(func(ctx context.Context) error {
					<-ctx.Done()
					if result != nil {
						return fmt.Errorf("last write: %w", result)
					}
					return nil
				})
			}))

			if _, err := r.stop(); (err != nil) != fails || fails && !errors.Is(err, result) {
				t.Errorf("after the result %v, the error is %v", result, err)
			}
		})
	}
}

// scheduled is a job of each minute that all replicas handle.
type scheduled struct {
	began    chan string // the nodes
	finished atomic.Int32
	replicas map[string]*running
}

func schedule(c *cluster, cfg replica.Config, takes time.Duration) *scheduled {
	s := &scheduled{began: make(chan string, 100), replicas: make(map[string]*running)}
	for _, node := range c.Nodes() {
		report := func(ctx context.Context, _ transport.Message) (transport.Message, error) {
			s.began <- node.Name()
			select {
			case <-time.After(takes):
				s.finished.Add(1)
			case <-ctx.Done():
			}
			return transport.Message{}, ctx.Err()
		}

		s.replicas[node.Name()] = c.start(node.Name(), cfg, func(ctx context.Context, r *replica.Replica) error {
			if err := node.Handle("report", report); err != nil {
				return err
			}
			if _, err := cron.Add(ctx, node, "@every 1m", "report", nil, cron.Name("daily")); err != nil {
				return err
			}
			return r.Wait()
		})
	}
	return s
}

func TestScheduledCallFinishes(t *testing.T) {
	virtual(t, 3, func(t *testing.T, c *cluster) {
		s := schedule(c, replica.Config{Linger: new(8 * time.Second)}, 15*time.Second)
		first := <-s.began
		s.replicas[first].stopCleanly(t)

		time.Sleep(30 * time.Second)
		if n := s.finished.Load(); n != 1 || len(s.began) > 0 || c.log.Contains("leaving before") {
			t.Errorf("%d calls have finished, and %d more have begun:\n%s", n, len(s.began), c.log)
		}
	})
}

func TestNoScheduledCallDuringLinger(t *testing.T) {
	long.Test(t)
	virtual(t, 3, func(t *testing.T, c *cluster) {
		s := schedule(c, replica.Config{Linger: new(90 * time.Second)}, time.Second)
		first := <-s.began
		s.replicas[first].stopCleanly(t)

		if len(s.began) != 1 || <-s.began == first {
			t.Errorf("the next call has not begun on another node while %s lingered", first)
		}
	})
}

// A stop during the set-up would cancel the call, and the workers that it needs do not run yet.
func TestSchedulesBeginWithWait(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *cluster) {
		var calls atomic.Int32
		setUp := make(chan struct{})
		c.start("alpha", replica.Config{}, func(ctx context.Context, r *replica.Replica) error {
			r.Node().Handle("report", func(context.Context, transport.Message) (transport.Message, error) {
				calls.Add(1)
				return transport.Message{}, nil
			})
			if _, err := cron.Add(ctx, r.Node(), "@every 10s", "report", nil); err != nil {
				return err
			}
			<-setUp
			return r.Wait()
		})

		time.Sleep(time.Minute)
		if n := calls.Load(); n > 0 {
			t.Errorf("%d calls have begun during the set-up", n)
		}
		close(setUp)
		c.Await("a call begins", func() bool { return calls.Load() > 0 })
	})
}

func TestServicesAreWithdrawnFirst(t *testing.T) {
	virtual(t, 3, func(t *testing.T, c *cluster) {
		r := c.start("alpha", replica.Config{Linger: new(time.Minute)}, func(ctx context.Context, r *replica.Replica) error {
			if _, err := r.Node().Services().Register(ctx, "api", service.Config{Address: "alpha:8080"}); err != nil {
				return err
			}
			return r.Wait()
		})
		instances := func() int {
			view, err := c.Node("bravo").Services().Get(t.Context(), "api")
			if err != nil {
				t.Fatal(err)
			}
			return len(view.Addresses())
		}
		c.Await("the service is listed", func() bool { return instances() == 1 })

		r.beginStop()
		if time.Sleep(time.Second); instances() != 0 {
			t.Error("the service is still listed during the linger")
		}
		r.stopCleanly(t)
	})
}

func TestLateWorkIsNamed(t *testing.T) {
	t.Run("scheduled call", func(t *testing.T) {
		virtual(t, 1, func(t *testing.T, c *cluster) {
			s := schedule(c, replica.Config{StopTimeout: 5 * time.Second}, time.Hour)
			s.replicas[<-s.began].stopCleanly(t)
			c.wantLogLine("WARN", "scheduled job daily", "timeout=5s", "StopTimeout", "AtLeastOnce")
		})
	})

	t.Run("consumer", func(t *testing.T) {
		virtual(t, 1, func(t *testing.T, c *cluster) {
			c.start("alpha", replica.Config{}, with(func(r *replica.Replica) {
				r.Accept(func(ctx context.Context, _ <-chan struct{}) error { return idle(ctx) })
			})).stopCleanly(t)
			c.wantLogLine("WARN", "Accept at stop_test.go:", "timeout=10s", "StopTimeout")
		})
	})

	t.Run("clean-up of a leader", func(t *testing.T) {
		virtual(t, 1, func(t *testing.T, c *cluster) {
			cleanUp := func(ctx context.Context) error {
				<-ctx.Done()
				time.Sleep(9 * time.Second)
				return nil
			}
			_, err := c.start("alpha", replica.Config{}, with(func(r *replica.Replica) {
				r.Go(func(ctx context.Context) error { return r.Node().Group("billing").Lead(ctx, 1, cleanUp) })
			})).stop()

			wantError(t, err, "Go at stop_test.go:", "has not returned", "DrainTimeout")
			c.wantLogLine("WARN", "billing", "DrainTimeout")
			time.Sleep(time.Minute)
		})
	})

	t.Run("call of another node", func(t *testing.T) {
		virtual(t, 3, func(t *testing.T, c *cluster) {
			began := make(chan struct{})
			r := c.start("alpha", replica.Config{}, with(func(r *replica.Replica) {
				r.Node().Handle("report", func(ctx context.Context, _ transport.Message) (transport.Message, error) {
					close(began)
					return transport.Message{}, idle(ctx)
				})
			}))
			if _, err := cron.Add(t.Context(), c.Node("bravo"), "@every 1m", "report", nil); err != nil {
				t.Fatal(err)
			}

			<-began
			r.stopCleanly(t)
			c.wantLogLine("WARN", "report", "DrainTimeout")
		})
	})
}

// All work ignores its context, and there is no majority. The limits are those of the overview.
func TestLongestStop(t *testing.T) {
	long.Test(t)
	for _, tt := range []struct {
		shards bool
		limit  time.Duration
	}{{false, 35 * time.Second}, {true, 49 * time.Second}} {
		virtual(t, 3, func(t *testing.T, c *cluster) {
			release := make(chan struct{})
			defer close(release)
			hang := func(context.Context) error {
				<-release
				return nil
			}

			r := c.start("alpha", replica.Config{}, with(func(r *replica.Replica) {
				r.Accept(func(ctx context.Context, _ <-chan struct{}) error { return hang(ctx) })
				r.Go(func(ctx context.Context) error { return r.Node().Group("g").Lead(ctx, 1, hang) })
				r.Node().Handle("hang", func(ctx context.Context, m transport.Message) (transport.Message, error) { return m, hang(ctx) })
				if tt.shards {
					r.Go(func(ctx context.Context) error {
						return r.Node().Shards("s", 2).Run(ctx, func(ctx context.Context, _ *shard.Shard) error { return hang(ctx) })
					})
				}
			}))
			go r.node.Request(t.Context(), "alpha", "hang", nil)
			time.Sleep(time.Minute)
			r.probe()

			time.AfterFunc(17*time.Second, func() { c.Partition([]string{"alpha"}, []string{"bravo", "charlie"}) })
			took, err := r.stop()
			wantError(t, err, "Go at stop_test.go:", "Accept at stop_test.go:")
			if took > tt.limit {
				t.Errorf("the stop took %v, want at most %v", took, tt.limit)
			}
		})
	}
}

// The last replicas of a cluster that is shut down have no majority, which is no failure.
func TestMajorityLostDuringStop(t *testing.T) {
	long.Test(t)
	for _, after := range []time.Duration{0, time.Second, 8 * time.Second} {
		virtual(t, 3, func(t *testing.T, c *cluster) {
			r := c.start("alpha", replica.Config{Linger: new(8 * time.Second)}, func(ctx context.Context, r *replica.Replica) error {
				r.Go(func(ctx context.Context) error { return r.Node().Group("g").Lead(ctx, 1, idle) })
				r.Go(func(ctx context.Context) error {
					return r.Node().Shards("s", 2).Run(ctx, func(context.Context, *shard.Shard) error { return nil })
				})
				if _, err := cron.Add(ctx, r.Node(), "@every 1h", "report", nil); err != nil {
					return err
				}
				return r.Wait()
			})
			time.Sleep(time.Minute)

			began := time.Now()
			r.beginStop()
			time.Sleep(after)
			c.PowerOff("bravo")
			c.PowerOff("charlie")

			if err := r.wait(); err != nil || time.Since(began) > 49*time.Second {
				t.Errorf("with a loss after %v, the stop took %v, and its error is %v", after, time.Since(began), err)
			}
		})
	}
}
