package faults_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// TestRandomLeaderCalls calls the leader of a group under partitions and pauses, while members leave
// and are revoked. A call that was sent without a read must start only on a node that leads then (S24).
func TestRandomLeaderCalls(t *testing.T) {
	forSeeds(t, max(*faultsSeeds/2, 1), func(t *testing.T, seed uint64) {
		chance := rand.New(rand.NewPCG(seed, 0))
		opts := kithtest.Options{Seed: seed, Logger: faultsLogger()}
		opts.Conditions.Delay = time.Duration(1+chance.IntN(20)) * time.Millisecond
		opts.Configure = func(_ string, cfg *kith.Config) {
			cfg.Messages.Callers = append(cfg.Messages.Callers, markUnread)
		}

		kithtest.Virtual(t, 3+2*chance.IntN(2), opts, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			var h leaderHistory
			var wg sync.WaitGroup
			ctx, stop := context.WithCancel(t.Context())

			var names []string
			for i, node := range append(c.Nodes(), c.AddObserver("observer")) {
				names = append(names, node.Name())
				if err := node.Handle("work", h.handler(node.Name()), transport.Concurrency(1)); err != nil {
					t.Fatal(err)
				}
				wg.Go(func() { h.compete(ctx, node, rand.New(rand.NewPCG(seed, uint64(100+i)))) })
				wg.Go(func() { callLeader(ctx, node, rand.New(rand.NewPCG(seed, uint64(200+i)))) })
			}

			for range 6 {
				victim := names[chance.IntN(len(names))]
				if leader, err := c.Node(victim).Group("db").Stale().Leader(ctx); err == nil && chance.IntN(4) > 0 {
					victim = leader.Node
				}
				disturb(c, names, victim, chance)
				time.Sleep(time.Duration(1+chance.IntN(3)) * time.Second)
			}
			stop()
			wg.Wait()
			h.check(t)
		})
	})
}

// disturb causes one fault around a node, which often outlasts its session, and heals it.
func disturb(c *kithtest.Cluster, names []string, victim string, chance *rand.Rand) {
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == victim })
	chance.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })

	defer c.Heal()
	switch chance.IntN(4) {
	case 0:
		c.Pause(victim)
		defer c.Resume(victim)
	case 1:
		c.Partition([]string{victim}, others)
	case 2:
		c.Partition([]string{victim, others[0]}, others[1:])
	case 3: // calls still arrive
		c.BlockControlPort(victim)
	}
	time.Sleep(time.Duration(chance.IntN(9000)) * time.Millisecond)
}

// callBeganKey finds the time at which a call began in its context.
type callBeganKey struct{}

// markUnread adds a header to a request that is sent at the instant of its call. A read would have
// taken time.
func markUnread(next transport.Caller) transport.Caller {
	return func(ctx context.Context, peer string, request transport.Message) (transport.Message, error) {
		if began, _ := ctx.Value(callBeganKey{}).(time.Time); began.Equal(time.Now()) {
			request.Header = transport.Header{"unread": "true"}
		}
		return next(ctx, peer, request)
	}
}

// callLeader makes overlapping calls until ctx ends.
func callLeader(ctx context.Context, node *kith.Node, chance *rand.Rand) {
	var calls sync.WaitGroup
	defer calls.Wait()

	for wakeup.Sleep(ctx, time.Duration(chance.IntN(400))*time.Millisecond) {
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(context.WithValue(ctx, callBeganKey{}, time.Now()), 10*time.Second)
			defer cancel()
			_, _ = node.Call(ctx, "work", nil, transport.LeaderOf("db"), transport.FailFast())
		})
	}
}

// leaderHistory records the members of a group, and the calls that have started without a read.
type leaderHistory struct {
	mu      sync.Mutex // guards the fields below
	members []memberSpan
	starts  []callStart
}

// memberSpan is the life of a member. led is zero if it has never led.
type memberSpan struct {
	node               string
	joined, led, ended time.Time
}

type callStart struct {
	node string
	at   time.Time
}

// handler takes so long that calls wait in its queue.
func (h *leaderHistory) handler(node string) transport.Handler {
	return func(ctx context.Context, request transport.Message) (transport.Message, error) {
		if request.Header["unread"] != "" {
			h.mu.Lock()
			h.starts = append(h.starts, callStart{node, time.Now()})
			h.mu.Unlock()
		}
		wakeup.Sleep(ctx, 25*time.Millisecond)
		return transport.Message{}, nil
	}
}

// compete keeps a member in the group until ctx ends. After some time as the leader, the member leaves
// or is revoked.
func (h *leaderHistory) compete(ctx context.Context, node *kith.Node, chance *rand.Rand) {
	for ; ctx.Err() == nil; sim.Pause(ctx) {
		member, err := node.Group("db").Join(ctx)
		if err != nil {
			continue
		}

		span, ended := memberSpan{node: node.Name(), joined: time.Now()}, make(chan time.Time)
		context.AfterFunc(member.Context(), func() { ended <- time.Now() })
		if member.Wait(ctx, 1) == nil {
			span.led = time.Now()
			if wakeup.Sleep(member.Context(), time.Duration(chance.IntN(8000))*time.Millisecond) && chance.IntN(2) == 0 {
				_ = node.Group("db").Revoke(ctx, member.Token())
				wakeup.Sleep(ctx, 200*time.Millisecond)
			}
		}
		_ = member.Leave(ctx)
		span.ended = <-ended

		h.mu.Lock()
		h.members = append(h.members, span)
		h.mu.Unlock()
	}
}

func (h *leaderHistory) check(t *testing.T) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if t.Logf("%d members, %d calls without a read", len(h.members), len(h.starts)); len(h.starts) < 20 {
		t.Error("too few calls were sent without a read")
	}
	for _, s := range h.starts {
		isMember := func(m memberSpan) bool { return m.node == s.node && !s.at.Before(m.joined) && !s.at.After(m.ended) }
		otherLeads := func(m memberSpan) bool {
			return m.node != s.node && !m.led.IsZero() && s.at.After(m.led) && s.at.Before(m.ended)
		}
		if !slices.ContainsFunc(h.members, isMember) || slices.ContainsFunc(h.members, otherLeads) {
			t.Fatalf("at %v, a call has started on %s, which does not lead: %v", s.at, s.node, h.members)
		}
	}
}
