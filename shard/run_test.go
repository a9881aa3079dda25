package shard_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

func TestColdStartStartsEachShardOnce(t *testing.T) {
	long.Test(t)
	withService(t, 3, 64, func(t *testing.T, s *service) {
		for _, n := range s.Nodes() {
			s.runOn(n, echo)
			time.Sleep(50 * time.Millisecond)
		}
		s.awaitBalanced(3)

		time.Sleep(15 * time.Second)
		if n := s.started(); n != 64 {
			t.Errorf("%d starts, want 64", n)
		}
	})
}

func TestJoinAndStopMoveOnlyWhatMustMove(t *testing.T) {
	long.Test(t)
	withService(t, 4, 64, func(t *testing.T, s *service) {
		stopAlpha := s.run("alpha", echo)
		s.run("bravo", echo)
		s.run("charlie", echo)
		s.awaitBalanced(3)

		s.run("delta", echo)
		s.awaitBalanced(4)
		if moves := s.started() - 64; moves != 16 {
			t.Errorf("the join moved %d shards, want 16", moves)
		}

		if err := stopAlpha(); err != nil {
			t.Errorf("Run returned %v", err)
		}
		s.awaitBalanced(3)
		if moves := s.started() - 80; moves != 16 {
			t.Errorf("the stop moved %d shards, want 16", moves)
		}

		stats := s.Node("alpha").ShardStats()
		if len(stats) != 1 || stats[0].Acquired < 21 || stats[0] != (shard.Stats{Name: setName, Count: 64, Acquired: stats[0].Acquired, Moves: stats[0].Acquired}) {
			t.Errorf("stats of alpha: %+v", stats)
		}
	})
}

func TestSuccessorsServeAfterKill(t *testing.T) {
	long.Test(t)
	withService(t, 5, 101, func(t *testing.T, s *service) {
		s.runAll(echo)
		before := s.status()

		victim := before.Workers[0].Node // the planner
		lost := ownedBy(before, victim)
		s.Kill(victim)
		killed := time.Now()
		time.Sleep(2 * time.Millisecond) // a call that is sent before the reset arrives has an unknown outcome

		set := s.Nodes()[0].Shards(setName, s.count)
		for _, index := range lost {
			reply, err := set.Call(t.Context(), s.keyOf(index), nil)
			if want := before.Shards[index].Successor; err != nil || reply.Peer != want {
				t.Errorf("shard %d: reply of %q, error %v; want %s", index, reply.Peer, err, want)
			}
		}
		if took := time.Since(killed); took > 100*time.Millisecond {
			t.Errorf("the successors served after %v", took)
		}

		s.awaitBalanced(4)
		time.Sleep(15 * time.Second)
		if moves := s.started() - s.count; moves != len(lost) {
			t.Errorf("%d moves, want %d", moves, len(lost))
		}
	})
}

func TestWeights(t *testing.T) {
	withService(t, 3, 60, func(t *testing.T, s *service) {
		for i, n := range s.Nodes() {
			s.runOn(n, echo, shard.Weight(i+1))
		}

		s.awaitSettled(3, func(status shard.Status) bool {
			return !slices.ContainsFunc(status.Workers, func(w shard.Worker) bool { return w.Owned != 10*w.Weight })
		})
	})
}

func TestSeveralWorkersOnOneNode(t *testing.T) {
	withService(t, 1, 8, func(t *testing.T, s *service) {
		stop := s.run("alpha", echo)
		s.run("alpha", echo)
		s.awaitBalanced(2)

		stop()
		for index := range s.count {
			if _, err := s.set("alpha").Call(t.Context(), s.keyOf(index), nil); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestFewMovesAtATime(t *testing.T) {
	withService(t, 2, 32, func(t *testing.T, s *service) {
		s.run("alpha", echo, shard.MaxMoves(3))
		s.awaitBalanced(1)

		var mu sync.Mutex
		var loading, most int
		load := func(n int) {
			mu.Lock()
			defer mu.Unlock()
			loading += n
			most = max(most, loading)
		}

		s.run("bravo", func(ctx context.Context, owned *shard.Shard) error {
			load(1)
			time.Sleep(500 * time.Millisecond)
			load(-1)
			return echo(ctx, owned)
		})
		s.awaitBalanced(2)

		mu.Lock()
		defer mu.Unlock()
		if most != 3 {
			t.Errorf("%d shards were loading at once, want 3", most)
		}
	})
}

func TestLeaveAndRetireDrain(t *testing.T) {
	long.Test(t)
	for name, leave := range map[string]func(*kith.Node, context.Context) error{"Leave": (*kith.Node).Leave, "Retire": (*kith.Node).Retire} {
		t.Run(name, func(t *testing.T) {
			withService(t, 4, 16, func(t *testing.T, s *service) {
				node := s.Node("alpha")
				var saved atomic.Int64
				stop := s.run("alpha", func(ctx context.Context, owned *shard.Shard) error {
					<-owned.Draining()
					time.Sleep(3 * time.Second)

					if _, err := node.Request(ctx, "bravo", "kith.ping", nil); err != nil {
						t.Errorf("last request: %v", err)
					}
					if _, err := node.KV().Set(ctx, fmt.Sprint("saved/", owned.Index()), nil, kv.IfHeld(owned)); err != nil {
						t.Errorf("last write: %v", err)
					}
					saved.Add(1)
					return nil
				})
				s.run("bravo", echo)
				s.awaitBalanced(2)

				if err := leave(node, t.Context()); err != nil || saved.Load() != 8 {
					t.Errorf("%d shards saved, error %v", saved.Load(), err)
				}
				if err := stop(); err != nil {
					t.Errorf("Run returned %v", err)
				}
				s.awaitBalanced(1)

				if err := node.Shards(setName, 16).Run(t.Context(), echo); !errors.Is(err, kith.ErrClosed) {
					t.Errorf("Run after leaving returned %v", err)
				}
			})
		})
	}
}

func TestRunEndsWithTheNode(t *testing.T) {
	withService(t, 1, 4, func(t *testing.T, s *service) {
		stop := s.run("alpha", echo)
		s.awaitBalanced(1)

		s.Node("alpha").Close()
		if err := stop(); !errors.Is(err, kith.ErrClosed) || s.running() != 0 {
			t.Errorf("Run returned %v, and %d shards run", err, s.running())
		}
	})
}

func TestFunctionThatReturnsKeepsItsShard(t *testing.T) {
	withService(t, 1, 4, func(t *testing.T, s *service) {
		s.runAll(func(ctx context.Context, owned *shard.Shard) error {
			s.wg.Go(func() { echo(ctx, owned) })
			return nil
		})
		time.Sleep(time.Minute)

		if _, err := s.set("alpha").Call(t.Context(), "key", nil); err != nil || s.started() != 4 {
			t.Errorf("%d starts, error %v", s.started(), err)
		}
	})
}

func TestRevoke(t *testing.T) {
	withService(t, 3, 6, func(t *testing.T, s *service) {
		s.runAll(echo)
		before, node := s.status(), s.Node("alpha")

		if err := node.Lock("kith/shards/tenants/0").Revoke(t.Context(), before.Shards[0].Token); err != nil {
			t.Fatal(err)
		}
		s.awaitSettled(3, func(now shard.Status) bool { return now.Shards[0].Token > before.Shards[0].Token })

		if err := node.Group("kith/shards/tenants").Revoke(t.Context(), before.Workers[0].Token); err != nil {
			t.Fatal(err)
		}
		s.awaitSettled(3, func(now shard.Status) bool {
			return now.Workers[2].Node == before.Workers[0].Node && now.Workers[2].Owned == 2
		})
	})
}

func TestShardsStayOutOfSight(t *testing.T) {
	withService(t, 3, 30, func(t *testing.T, s *service) {
		s.runAll(echo)
		s.Kill("alpha")
		s.awaitBalanced(2)
		time.Sleep(5 * time.Second)

		node := s.Node("bravo")
		if c := node.Status().Consensus; c.Keys != 0 || c.Counts.Locks != 0 || c.Counts.LockWaiters != 0 || c.Counts.Groups != 0 {
			t.Errorf("%d keys, %+v", c.Keys, c.Counts)
		}

		node.Sys().View(func(m *state.Machine) {
			for prefix, want := range map[string]int{"": 0, "kith/": 0, "kith/shards/": 30} {
				if n := len(slices.Collect(m.Queues(statepb.QueueName_LOCK, prefix, ""))); n != want {
					t.Errorf("%d locks are listed under %q, want %d", n, prefix, want)
				}
			}
		})

		var events []string
		for _, e := range node.Timeline(time.Time{}) {
			if e.Kind == kith.TimelineShards || strings.Contains(e.Text, setName) {
				events = append(events, e.Text)
			}
		}
		want := []string{"shards tenants: new owners for 30 of 30, on 3 workers", "shards tenants: new owners for 10 of 30, on 2 workers"}
		if !slices.Equal(events, want) {
			t.Errorf("timeline: %q", events)
		}
	})
}

func TestIdleSetWritesNothing(t *testing.T) {
	long.Test(t)
	withService(t, 3, 30, func(t *testing.T, s *service) {
		s.runAll(echo)
		time.Sleep(time.Second)

		before := s.status()
		time.Sleep(time.Minute)
		after := s.status()

		if after.Revision != before.Revision {
			t.Errorf("the revision went from %d to %d", before.Revision, after.Revision)
		}
		if age := after.Shards[0].Age; age < time.Minute || age > time.Minute+5*time.Second {
			t.Errorf("age of a shard: %v", age)
		}
	})
}

func TestNodeWithoutWorkerSeesSets(t *testing.T) {
	withService(t, 2, 4, func(t *testing.T, s *service) {
		s.run("alpha", echo)
		s.awaitBalanced(1)

		node := s.Node("bravo")
		sets, err := node.ShardSets()
		if err != nil || len(sets) != 1 || sets[0].Name != setName || len(ownedBy(sets[0], "alpha")) != 4 {
			t.Fatalf("%+v, error %v", sets, err)
		}

		set, err := node.FindShards(t.Context(), setName)
		if err != nil {
			t.Fatal(err)
		}
		owner, err := set.Owner(s.keyOf(3))
		if want := (shard.Owner{Index: 3, Node: "alpha", Token: sets[0].Shards[3].Token}); err != nil || owner != want {
			t.Errorf("owner %+v, error %v; want %+v", owner, err, want)
		}
	})
}
