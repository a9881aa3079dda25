package shard_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
)

// runMortal runs a worker on each of these nodes. The function that program returns can call die,
// which kills the node and blocks until then. The node restarts after two seconds.
func (s *service) runMortal(names []string, program func(die func()) function) (deaths *atomic.Int64, stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	deaths = new(atomic.Int64)

	var supervising sync.WaitGroup
	for _, name := range names {
		supervising.Go(func() {
			for node := s.Node(name); ; node = s.Restart(name) {
				life, end := context.WithCancel(ctx)
				fn := program(func() {
					end()
					time.Sleep(time.Second)
				})
				s.wg.Go(func() { node.Shards(setName, s.count).Run(s.t.Context(), fn) })
				if <-life.Done(); ctx.Err() != nil {
					return
				}

				deaths.Add(1)
				s.Kill(name)
				time.Sleep(2 * time.Second)
			}
		})
	}
	return deaths, func() {
		cancel()
		supervising.Wait()
	}
}

// awaitQuarantine waits until exactly these shards are in quarantine, and all others are served.
func (s *service) awaitQuarantine(witness *kith.Node, want ...int) shard.Status {
	s.t.Helper()

	differs := func(i shard.Info) bool {
		if slices.Contains(want, i.Index) {
			return i.NextTrial == 0 || i.Owner != ""
		}
		return i.Age == 0 || i.Quarantine != ""
	}
	for deadline := time.Now().Add(8 * time.Minute); ; time.Sleep(time.Second) {
		status, err := witness.Shards(setName, s.count).Status()
		if err == nil && !slices.ContainsFunc(status.Shards, differs) {
			return status
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("want %v in quarantine, got %+v, error %v", want, slices.DeleteFunc(status.Shards, func(i shard.Info) bool { return !differs(i) }), err)
		}
	}
}

func TestShardThatKillsIsQuarantined(t *testing.T) {
	long.Costly(t)

	// A shard that kills while it loads also kills its successor, before a plan makes that worker
	// the owner. This death does not count against the shard (plan.shardsLostWith). It can even
	// count as a random death, from which the shard must then stand out (rules.standsOut).
	const (
		// The shard has successors until it is a suspect: for at most rules.loneDeaths owners.
		successors = 5
		// With these as the control group, chance explains a mean of up to 5+√5 deaths. It takes
		// 22 after the first one to fall below rules.maxChance.
		owners = 1 + 22
		// The rules ignore the loss of all three workers of a plan. This allows for one such loss.
		ignored = 3
		// Trials follow pauses of 15 s, 1 min and 4 min. awaitQuarantine ends before the next one.
		trials = 3

		withSuccessors = successors + owners + trials
	)

	for name, c := range map[string]struct {
		workers, count int
		killers        []int
		after          time.Duration // Handle; 0 for while it loads
		deaths         int64         // at most
	}{
		"at once":         {3, 24, []int{5}, 0, withSuccessors + ignored},
		"later":           {3, 24, []int{5}, 15 * time.Second, 20},
		"two of them":     {3, 24, []int{5, 18}, time.Second, 45},
		"both workers":    {2, 8, []int{5}, 0, withSuccessors},
		"the only worker": {1, 8, []int{5}, time.Second, 12},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, c.workers, c.count, func(t *testing.T, s *service) {
				witness := s.AddObserver("witness")
				var fixed atomic.Bool
				deaths, stop := s.runMortal(kithtest.Names(c.workers), func(die func()) function {
					return func(ctx context.Context, owned *shard.Shard) error {
						if slices.Contains(c.killers, owned.Index()) && !fixed.Load() {
							if c.after > 0 {
								select {
								case <-owned.Draining():
									return nil
								case <-time.After(c.after):
								}
							}
							die()
						}
						return echo(ctx, owned)
					}
				})
				defer stop()

				began := time.Now()
				info := s.awaitQuarantine(witness, c.killers...).Shards[5]
				t.Logf("%d deaths in %v", deaths.Load(), time.Since(began))
				if deaths.Load() > c.deaths || !strings.Contains(info.Quarantine, "keep dying") {
					t.Errorf("%d deaths; %+v", deaths.Load(), info)
				}

				fixed.Store(true)
				s.awaitQuarantine(witness)
			})
		})
	}
}

// A load that needs too much memory sometimes fails before the process dies.
func TestShardThatKillsOrFailsIsQuarantined(t *testing.T) {
	long.Test(t)
	withService(t, 3, 6, func(t *testing.T, s *service) {
		witness := s.AddObserver("witness")
		var attempts atomic.Int64
		deaths, stop := s.runMortal(kithtest.Names(3), func(die func()) function {
			return func(ctx context.Context, owned *shard.Shard) error {
				if owned.Index() == 5 {
					if attempts.Add(1)%3 == 0 {
						return errors.New("out of memory")
					}
					die()
				}
				return echo(ctx, owned)
			}
		})
		defer stop()

		info := s.awaitQuarantine(witness, 5).Shards[5]
		t.Logf("%d deaths", deaths.Load())
		if !strings.Contains(info.Quarantine, "keep dying") {
			t.Errorf("the shard is %+v", info)
		}
	})
}

func TestReleaseThatCrashesCostsNoShard(t *testing.T) {
	long.Test(t)
	withService(t, 1, 12, func(t *testing.T, s *service) {
		s.runAll(echo)
		set, names := s.set("alpha"), []string{s.AddObserver("web-1").Name(), s.AddObserver("web-2").Name()}
		deaths, stop := s.runMortal(names, func(die func()) function {
			return func(ctx context.Context, owned *shard.Shard) error {
				defer time.AfterFunc(3*time.Second, die).Stop()
				return echo(ctx, owned)
			}
		})
		defer time.Sleep(5 * time.Second) // for the timers
		defer stop()

		for range 240 {
			time.Sleep(time.Second)
			status, _ := set.Status()
			if slices.ContainsFunc(status.Shards, func(i shard.Info) bool { return i.Planned == "" }) {
				t.Fatalf("after %d deaths: %+v", deaths.Load(), status.Shards)
			}
		}
		if deaths.Load() < 8 {
			t.Errorf("only %d deaths", deaths.Load())
		}
	})
}

// The third death of a shard's owner comes at the start of a long loss of the quorum, or after it.
func TestOutageDoesNotProlongSuspicion(t *testing.T) {
	long.Costly(t)
	for name, during := range map[string]bool{"during": true, "after": false} {
		t.Run(name, func(t *testing.T) {
			withService(t, 3, 1, func(t *testing.T, s *service) {
				for _, name := range []string{"web-1", "web-2", "web-3", "web-4"} {
					s.runOn(s.AddObserver(name), echo)
				}
				set := s.set("alpha")
				awaitOwner := func(former string) (info shard.Info) {
					s.Await("another owner", func() bool {
						if status, err := set.Status(); err == nil {
							info = status.Shards[0]
						}
						return info.Owner != former && info.Owner == info.Planned && info.Age > 2*time.Second && info.Age < time.Minute
					})
					return info
				}

				info := awaitOwner("")
				for range 2 {
					s.Kill(info.Owner)
					info = awaitOwner(info.Owner)
				}

				s.Partition([]string{"bravo"}, []string{"charlie"})
				if during {
					s.Kill(info.Owner)
				}
				time.Sleep(2 * time.Minute)
				s.Heal()
				if !during {
					info = awaitOwner("")
					s.Kill(info.Owner)
				}

				if info = awaitOwner(info.Owner); !info.Suspect {
					t.Fatalf("after three deaths: %+v", info)
				}
				time.Sleep(2 * time.Minute)
				if info = s.status().Shards[0]; info.Suspect {
					t.Errorf("it is still a suspect: %+v", info)
				}
			})
		})
	}
}

func TestRetryEndsThePause(t *testing.T) {
	long.Test(t)
	withService(t, 2, 6, func(t *testing.T, s *service) {
		var fixed atomic.Bool
		for _, n := range s.Nodes() {
			s.runOn(n, func(ctx context.Context, owned *shard.Shard) error {
				if owned.Index() == 4 && !fixed.Load() {
					return errors.New(strings.Repeat("long ", 200) + "\nso repair it")
				}
				return echo(ctx, owned)
			})
		}

		node, set := s.Node("bravo"), s.set("bravo")
		s.awaitQuarantine(node, 4)
		problems := strings.Join(node.Status().Problems, "\n")
		for _, want := range []string{"shard 4 ", "so repair it", "kith shards retry tenants 4"} {
			if !strings.Contains(problems, want) {
				t.Errorf("the problems lack %q: %s", want, problems)
			}
		}

		before := s.started()
		retry := func(want []int, starts int, indexes ...int) {
			t.Helper()
			got, err := set.Retry(t.Context(), indexes...)
			if time.Sleep(8 * time.Second); !slices.Equal(got, want) || err != nil || s.started()-before != starts {
				t.Errorf("Retry returned %v, %v; %d starts, want %d", got, err, s.started()-before, starts)
			}
		}
		retry(nil, 0, 3)
		retry([]int{4}, 1, 3, 4)
		fixed.Store(true)
		retry([]int{4}, 2)

		if problems := node.Status().Problems; len(problems) > 0 || s.served() != s.count {
			t.Errorf("%d shards are served; problems: %q", s.served(), problems)
		}
		if _, err := set.Retry(t.Context(), 6); !errors.Is(err, shard.ErrInvalid) {
			t.Errorf("for shard 6: %v", err)
		}
	})
}

func TestQuarantineWithOneShardPerWorker(t *testing.T) {
	long.Test(t)
	withService(t, 3, 2, func(t *testing.T, s *service) {
		poisoned, poison := context.WithCancel(t.Context())
		s.runAll(func(ctx context.Context, owned *shard.Shard) error {
			if owned.Index() == 1 {
				return echo(ctx, owned)
			}
			if poisoned.Err() == nil {
				select {
				case <-owned.Draining():
					return nil
				case <-poisoned.Done():
				}
			}
			return errNoDatabase
		}, shard.MaxShards(1))
		time.Sleep(time.Minute)

		before := s.status().Shards[1]
		poison()
		s.awaitQuarantine(s.Node("alpha"), 0)
		time.Sleep(70 * time.Second) // includes a trial

		now := s.status()
		if now.Shards[1].Token != before.Token || slices.ContainsFunc(now.Workers, func(w shard.Worker) bool { return w.Failing }) {
			t.Errorf("shard 1 was %+v; now: %+v", before, now)
		}
	})
}

// TestPoisonedJournalIsQuarantined: an earlier release has stored the event.
func TestPoisonedJournalIsQuarantined(t *testing.T) {
	long.Test(t)
	for _, effect := range []string{"kills", "hangs"} {
		t.Run(effect, func(t *testing.T) {
			withService(t, 2, 4, func(t *testing.T, s *service) {
				witness := s.AddObserver("witness")
				program := func(poison func()) function {
					return func(ctx context.Context, owned *shard.Shard) error {
						_, err := shard.OpenJournal(ctx, owned, func(*int, int) { poison() })
						return err
					}
				}
				s.storeEventsIn("kith/journals/tenants/4/1/", "1")

				_, stop := s.runMortal(kithtest.Names(2), func(die func()) function {
					if effect == "hangs" {
						return program(func() { wakeup.Sleep(t.Context(), time.Hour) })
					}
					return program(die)
				})
				defer stop()
				s.awaitQuarantine(witness, 1)
			})
		})
	}
}

func TestLastWorkerLeavesNoKey(t *testing.T) {
	withService(t, 2, 4, func(t *testing.T, s *service) {
		stops := []func() error{s.run("alpha", echo), s.run("bravo", echo)}
		s.awaitBalanced(2)
		running := s.Node("alpha").Status().Consensus.Keys

		for _, stop := range stops {
			s.wg.Go(func() { stop() })
		}
		s.wg.Wait()
		time.Sleep(2 * time.Second)
		if left := s.Node("alpha").Status().Consensus.Keys; running != 1 || left != 0 {
			t.Errorf("%d keys while the set runs, and %d afterwards", running, left)
		}
	})
}
