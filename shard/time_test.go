package shard_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/shard"
)

// A node that outlives the majority has counted time that the next leader has not, and steps back.
func TestShardsBearStepBackOfTime(t *testing.T) {
	const quiet = 2 * time.Minute
	withService(t, 3, 6, func(t *testing.T, s *service) {
		began := time.Now()
		s.runAll(echo)
		s.awaitBalanced(3)
		time.Sleep(quiet)

		survivor := s.Node("alpha")
		before := survivor.Status().Consensus.AgreedTime
		s.Partition([]string{"alpha"})
		s.Kill("bravo")
		s.Kill("charlie")
		s.Restart("bravo")
		if _, err := s.Restart("charlie").KV().Set(within(t, time.Minute), "restarted", nil); err != nil {
			t.Fatal(err)
		}
		s.Heal()
		s.Await("the time has stepped back", func() bool { return survivor.Status().Consensus.AgreedTime < before })

		s.run("bravo", echo)
		s.run("charlie", echo)
		s.awaitBalanced(3)
		time.Sleep(10 * time.Second)

		status, err := s.set("alpha").Status()
		if err != nil {
			t.Fatal(err)
		}
		for _, info := range status.Shards {
			if info.Age < 9*time.Second || info.Age > time.Since(began)-quiet {
				t.Errorf("shard %d has the age %v", info.Index, info.Age)
			}
		}
	})
}

// The voter restarts, so the agreed time lacks the outage. The workers have run all the time.
func TestOutageCountsTowardsPause(t *testing.T) {
	for name, outage := range map[string]time.Duration{"short": 20 * time.Second, "long": 70 * time.Second} {
		t.Run(name, func(t *testing.T) {
			withService(t, 1, 4, func(t *testing.T, s *service) {
				var fixed atomic.Bool
				for _, name := range []string{"web-1", "web-2"} {
					s.runOn(s.AddObserver(name), func(ctx context.Context, owned *shard.Shard) error {
						if owned.Index() == 0 && !fixed.Load() {
							return errors.New("a row is damaged")
						}
						return echo(ctx, owned)
					})
				}
				pause := s.awaitQuarantine(s.Node("web-1"), 0).Shards[0].NextTrial
				began := time.Now()

				fixed.Store(true)
				s.Kill("alpha")
				time.Sleep(outage)
				s.Restart("alpha")

				s.Await("all shards are served", func() bool { return s.served() == s.count })
				if took, want := time.Since(began), max(pause, outage); took < want-time.Second || took > want+10*time.Second {
					t.Errorf("the trial came after %v, want %v", took, want)
				}
			})
		})
	}
}
