package shard_test

import (
	"cmp"
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/shard"
)

// store is what shards load from. A load fails if more than capacity run halfway through it.
type store struct {
	takes            time.Duration
	capacity         int64
	active, failures atomic.Int64
}

func (d *store) serve(ctx context.Context, owned *shard.Shard) error {
	d.active.Add(1)
	wakeup.Sleep(ctx, d.takes/2)
	overloaded := d.active.Load() > d.capacity
	wakeup.Sleep(ctx, d.takes/2)
	d.active.Add(-1)

	if overloaded {
		d.failures.Add(1)
		return errNoDatabase
	}
	return echo(ctx, owned)
}

func TestLoadsAreBounded(t *testing.T) {
	long.Test(t)
	for name, c := range map[string]struct {
		option             shard.Option
		capacity, failures int64
	}{
		"by MaxLoads":                 {shard.MaxLoads(5), 10, 0},
		"after the first have failed": {shard.Weight(1), 32, 100},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, 3, 100, func(t *testing.T, s *service) {
				db := &store{takes: time.Second, capacity: c.capacity}
				s.run("alpha", db.serve, c.option)
				s.run("bravo", db.serve, c.option)
				s.Await("all shards to load", func() bool { return s.served() == s.count })

				s.Partition([]string{"alpha"}, []string{"bravo"}, []string{"charlie"})
				s.Await("all shards to stop", func() bool { return s.running() == 0 })
				s.Heal()
				if s.awaitBalanced(2); db.failures.Load() > c.failures {
					t.Errorf("%d loads have failed", db.failures.Load())
				}
			})
		})
	}
}

func TestFastLoadsAreTakenOverAtOnce(t *testing.T) {
	withService(t, 3, 300, func(t *testing.T, s *service) {
		db := &store{takes: 200 * time.Millisecond, capacity: 300}
		s.run("alpha", db.serve)
		s.run("bravo", db.serve)
		time.Sleep(2 * time.Second)

		s.Kill("bravo")
		if time.Sleep(150 * time.Millisecond); db.active.Load() != 150 {
			t.Errorf("%d shards load, want 150", db.active.Load())
		}
	})
}

func TestLoadsThatWorkAreNotLimited(t *testing.T) {
	withService(t, 3, 100, func(t *testing.T, s *service) {
		db := &store{takes: time.Second, capacity: 100}
		s.runAll(db.serve)
		time.Sleep(2 * time.Second)

		s.Partition([]string{"alpha"}, []string{"bravo"}, []string{"charlie"})
		s.Await("all shards to stop", func() bool { return s.running() == 0 })
		s.Heal()
		s.Await("more than 16 loads for each worker", func() bool { return db.active.Load() > 3*16 })
	})
}

// Each shard needs its neighbor towards the middle, which waits behind it from either end.
func TestLoadThatIsCalledNeedsNoTurn(t *testing.T) {
	withService(t, 1, 9, func(t *testing.T, s *service) {
		set := s.set("alpha")
		s.run("alpha", func(ctx context.Context, owned *shard.Shard) error {
			if step := cmp.Compare(s.count/2, owned.Index()); step != 0 {
				if _, err := set.At(owned.Index()+step).Call(ctx, "key", nil); err != nil {
					return err
				}
			}
			return echo(ctx, owned)
		}, shard.MaxLoads(1))

		if time.Sleep(3 * time.Second); s.served() != s.count {
			t.Errorf("%d shards are served", s.served())
		}
	})
}

func TestCallsOfLoadedShardsKeepTheLimit(t *testing.T) {
	withService(t, 1, 4, func(t *testing.T, s *service) {
		db, set := &store{takes: time.Second, capacity: 1}, s.set("alpha")
		s.run("alpha", func(ctx context.Context, owned *shard.Shard) error {
			for i := range s.count {
				s.wg.Go(func() {
					if wakeup.Sleep(ctx, db.takes+time.Millisecond) {
						set.At(i).Call(ctx, "key", nil)
					}
				})
			}
			return db.serve(ctx, owned)
		}, shard.MaxLoads(1))

		if time.Sleep(6 * time.Second); s.served() != s.count || db.failures.Load() > 0 {
			t.Errorf("%d shards are served, and %d loads have failed", s.served(), db.failures.Load())
		}
	})
}

func TestFunctionsThatNeverLoadAllStart(t *testing.T) {
	withService(t, 1, 100, func(t *testing.T, s *service) {
		failUntil := time.Now().Add(time.Second)
		s.run("alpha", func(ctx context.Context, owned *shard.Shard) error {
			if time.Now().Before(failUntil) {
				time.Sleep(time.Second)
				return errNoDatabase
			}
			return hang(ctx, owned)
		})

		for _, after := range []time.Duration{500 * time.Millisecond, 4 * time.Second} {
			if time.Sleep(after); s.running() != s.count {
				t.Errorf("after %v, %d shards run", after, s.running())
			}
		}
	})
}

func TestSlowLoadTakesItsTime(t *testing.T) {
	long.Test(t)
	withService(t, 1, 4, func(t *testing.T, s *service) {
		var attempts atomic.Int32
		fn := func(ctx context.Context, owned *shard.Shard) error {
			if owned.Index() == 0 {
				attempts.Add(1)
				wakeup.Sleep(ctx, 11*time.Minute)
			}
			return echo(ctx, owned)
		}
		s.run("alpha", fn)
		time.Sleep(time.Minute)
		s.run("alpha", fn)

		time.Sleep(10*time.Minute + time.Second)
		if s.served() != s.count || attempts.Load() != 1 {
			t.Errorf("%d attempts; %+v", attempts.Load(), s.status())
		}
	})
}
