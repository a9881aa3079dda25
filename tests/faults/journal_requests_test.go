package faults_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

const (
	requestShards = 4

	// Rounds of faults go on until minAnswers calls were answered during them, and one was sent again.
	minAnswers, maxFaultRounds = 50, 20
)

// TestRandomFaultsWithRequests checks that each request of shard.Do has exactly one effect and one
// result, under the faults of TestRandomFaults and while workers stop and start. One worker and one
// caller are clients. Callers also repeat earlier requests. The function draws random numbers, and
// each worker has another release of it. The test takes a quarter of the seeds.
func TestRandomFaultsWithRequests(t *testing.T) {
	forSeeds(t, (*faultsSeeds+3)/4, randomRequestFaults)
}

func randomRequestFaults(t *testing.T, seed uint64) {
	chance := rand.New(rand.NewPCG(seed, 1))
	size, opts, b := randomCluster(t, seed, chance)

	kithtest.Virtual(t, size, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		names := kithtest.Names(size)
		sim.SlowSyncs(c, names, b.sync)
		agents, stopAgents := sim.NewAgents(t, c, names)
		defer stopAgents()
		api := agents.Connect(0)
		defer api.Close()

		var wg sync.WaitGroup
		defer wg.Wait()
		faults, endFaults := context.WithCancel(t.Context())
		defer endFaults()

		// A worker needs many writes until it serves, so on a slow cluster it must live longer.
		const callTime = 15 * time.Second
		workTime := callTime + 200*(b.sync+opts.Conditions.Delay)

		// repeat calls fn during the faults, each time with a random time limit up to longest.
		repeat := func(longest time.Duration, fn func(context.Context, *rand.Rand)) {
			chance := rand.New(rand.NewPCG(seed, chance.Uint64()))
			wg.Go(func() {
				for ; faults.Err() == nil; sim.Pause(faults) {
					ctx, cancel := context.WithTimeout(t.Context(), time.Duration(chance.Int64N(int64(longest))))
					fn(ctx, chance)
					cancel()
				}
			})
		}

		var history requestHistory
		for _, name := range names {
			repeat(workTime, func(ctx context.Context, chance *rand.Rand) {
				if node := sim.RunningNode(c, name); node != nil {
					_ = node.Shards("ledger", requestShards).Run(ctx, serveTickets[*shard.Shard](chance.Uint64(), &history))
				}
			})
			for range 3 {
				repeat(callTime, func(ctx context.Context, chance *rand.Rand) {
					if node := sim.RunningNode(c, name); node != nil {
						history.call(ctx, node.Shards("ledger", requestShards), chance)
					}
				})
			}
		}
		repeat(workTime, func(ctx context.Context, chance *rand.Rand) {
			_ = api.RunShards(ctx, "ledger", requestShards, serveTickets[*client.Shard](chance.Uint64(), &history), client.ShardOptions{Machines: true})
		})
		repeat(callTime, func(ctx context.Context, chance *rand.Rand) { history.call(ctx, api.ShardCaller("ledger"), chance) })

		for round, answers := 0, int64(0); answers < minAnswers || history.retries.Load() == 0; round++ {
			if round == maxFaultRounds {
				t.Fatalf("the history proves too little: %d answers during faults, %d retries", answers, history.retries.Load())
			}
			if healed := history.answers.Load(); round > 0 {
				c.Await("an answer after the faults", func() bool { return history.answers.Load() > healed })
			}

			before := history.answers.Load()
			(&nemesis{c: c, names: names, chance: chance}).run(sim.WithTimeout(t, 25*time.Second))
			answers += history.answers.Load() - before
			t.Logf("%d answers during faults", answers)
			healAll(t, c, names)
		}
		endFaults()
		wg.Wait()

		ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
		defer stop()
		set := c.Nodes()[0].Shards("ledger", requestShards)
		wg.Go(func() { _ = set.Run(ctx, serveTickets[*shard.Shard](0, &history)) })

		var final [requestShards][]ticket
		for i := range final {
			c.Await("the final state", func() bool {
				var err error
				final[i], err = transport.TypedCall[[]ticket](ctx, set.At(i).Call, "", 0)
				return err == nil
			})
		}
		history.check(t, final)
	})
}

// ticket is an entry in the state of a shard, and the result of the event that has added it.
type ticket struct {
	ID, Position int
	Code         uint64
}

// serveTickets returns the function of a release. Each release draws other codes, of another length.
// Its owners show their states to history.
func serveTickets[S interface {
	shard.Owned
	Draining() <-chan struct{}
}](release uint64, history *requestHistory) func(context.Context, S) error {
	return func(ctx context.Context, s S) error {
		host := s.JournalHost()
		host.MinRecords = 8

		codes := rand.New(rand.NewPCG(release, uint64(host.Index)))
		m, err := shard.OpenMachine(ctx, ownedHost(host), func(all *[]ticket, id int) ticket {
			*all = append(*all, ticket{id, len(*all), codes.Uint64() >> (release % 50)})
			return (*all)[len(*all)-1]
		})
		if err != nil {
			return err
		}

		read := func(context.Context, int) (all []ticket, _ error) {
			m.Read(func(state *[]ticket) { all = slices.Clone(*state) })
			history.see(host.Index, all)
			return all, nil
		}
		_, _ = read(ctx, 0)
		if err := m.Serve(transport.TypedHandler(read)); err != nil {
			return err
		}

		<-s.Draining()
		_, _ = read(ctx, 0) // also of an owner that has lost its shard during a write
		return nil
	}
}

type ownedHost journal.Host

func (h ownedHost) JournalHost() journal.Host { return journal.Host(h) }

// requestHistory records calls of shard.Do. The zero value is ready.
type requestHistory struct {
	answers atomic.Int64 // calls without an error
	retries atomic.Int64 // attempts after an unknown outcome

	mu       sync.Mutex // guards the fields below
	requests int
	calls    []requestCall
	views    [requestShards][][]ticket // the states that owners have read
}

func (h *requestHistory) see(index int, state []ticket) {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.views[index] = append(h.views[index], state)
}

type requestCall struct {
	id     int
	result ticket
	err    error
}

// call makes a new request or, one time in four, repeats a recent one, which may still run.
func (h *requestHistory) call(ctx context.Context, to shard.Sender, chance *rand.Rand) {
	h.mu.Lock()
	h.requests++
	call := requestCall{id: h.requests}
	h.mu.Unlock()

	if chance.IntN(4) == 0 {
		call.id = max(call.id-chance.IntN(30), 1)
	}
	key := fmt.Sprint(call.id)
	call.result, call.err = shard.Do[ticket](ctx, countedSender{to, h}, key, call.id, shard.RequestID(key))
	if call.err == nil {
		h.answers.Add(1)
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls = append(h.calls, call)
}

type countedSender struct {
	shard.Sender
	history *requestHistory
}

func (s countedSender) Send(ctx context.Context, r shard.Request) (transport.Message, error) {
	if !r.First.IsZero() {
		s.history.retries.Add(1)
	}
	return s.Sender.Send(ctx, r)
}

func (h *requestHistory) check(t *testing.T, final [requestShards][]ticket) {
	h.mu.Lock()
	defer h.mu.Unlock()

	for index, views := range h.views {
		for _, view := range views {
			if len(view) > len(final[index]) || !slices.Equal(view, final[index][:len(view)]) {
				t.Errorf("an owner of shard %d has read %v, but the end is %v", index, view, final[index])
			}
		}
	}

	possible, outcomes := make(map[int]bool), make(map[kith.Outcome]int)
	for _, call := range h.calls {
		outcome := kith.OutcomeOf(call.err)
		outcomes[outcome]++
		possible[call.id] = possible[call.id] || outcome != kith.NotDone

		all, at := final[shard.Of(fmt.Sprint(call.id), requestShards)], call.result.Position
		if outcome == kith.Done && (call.err != nil || call.result.ID != call.id || at >= len(all) || all[at] != call.result) {
			t.Errorf("request %d got %+v and the error %v, but the end is %v", call.id, call.result, call.err, all)
		}
	}

	for _, ticket := range slices.Concat(final[:]...) {
		if !possible[ticket.ID] {
			t.Errorf("request %d has taken effect twice, or although it was not done", ticket.ID)
		}
		possible[ticket.ID] = false
	}
	t.Logf("calls: %v, with %d retries", outcomes, h.retries.Load())
}
