package ratelimit_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/ratelimit"
)

var seeds = flag.Uint64("seeds", 1, "how many seeds each test with faults runs")

// service is three replicas with a limiter each, their callers, and the calls that were allowed.
type service struct {
	*site
	limit    ratelimit.Limit
	random   *rand.Rand // of the test's goroutine
	limiters [3]atomic.Pointer[ratelimit.Limiter]

	mu      sync.Mutex
	allowed map[string][]allowedCall // by client
}

type allowedCall struct {
	ended time.Time
	cost  int
}

// beat is the interval at which callers wake, all together, so that they race for the rest of a limit.
const beat = 200 * time.Millisecond

var replicas = kithtest.Names(3)

func withService(t *testing.T, limit ratelimit.Limit, test func(*service)) {
	long.Test(t)
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withOptions(t, kithtest.Options{Seed: seed}, func(site *site) {
				s := &service{site: site, limit: limit, random: rand.New(rand.NewPCG(seed, 0)), allowed: map[string][]allowedCall{}}
				for i, name := range replicas {
					s.limiters[i].Store(s.limiter(name, limit))
				}
				test(s)
			})
		})
	}
}

// load runs callers during faults. Most of them give up, within the time of a write or of an election.
func (s *service) load(pickClient func(*rand.Rand) string, faults func()) {
	ctx, stop := context.WithCancel(s.t.Context())
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()

	for i := range 12 {
		random := rand.New(rand.NewPCG(s.random.Uint64(), 0))
		callers.Go(func() {
			for ctx.Err() == nil {
				patience := []time.Duration{8 * time.Millisecond, time.Second, time.Minute}[random.IntN(3)]
				impatient, cancel := context.WithTimeout(ctx, time.Duration(random.Int64N(int64(patience))))
				s.call(impatient, i%3, pickClient(random), 1+random.IntN(2))
				cancel()
				time.Sleep(time.Until(time.Now().Truncate(beat).Add(beat)))
			}
		})
	}
	faults()
}

func (s *service) call(ctx context.Context, replica int, client string, cost int) {
	if r, _ := s.limiters[replica].Load().AllowN(ctx, client, cost); r.Allowed {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.allowed[client] = append(s.allowed[client], allowedCall{time.Now(), cost})
	}
}

// faults kills the leader, deploys, and cuts off each node, in a random order. It calls between after each.
func (s *service) faults(between func()) {
	restart := func(name string, stop func(string)) {
		stop(name)
		s.pause(0)
		s.Restart(name)
		s.limiters[slices.Index(replicas, name)].Store(s.limiter(name, s.limit))
	}
	faults := []func(){
		func() { restart(s.leader().Name(), s.Kill) },
		func() { restart(replicas[s.random.IntN(3)], s.PowerOff) },
		func() {
			for _, name := range replicas {
				restart(name, s.Leave)
				s.awaitReady()
			}
		},
	}
	s.random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })

	// A restart replaces the limiter, and so would hide what a partition has left behind.
	for _, i := range s.random.Perm(3) {
		faults = append(faults, func() {
			s.Partition(replicas[i : i+1])
			s.pause(3 * timeout)
			s.Heal()
		})
	}

	for _, fault := range faults {
		s.pause(0)
		fault()
		s.awaitReady()
		between()
	}
}

func (s *service) pause(atLeast time.Duration) {
	time.Sleep(atLeast + time.Duration(s.random.Int64N(int64(3*time.Second))))
}

// A new client appears with each beat. Its first window cannot begin before that, so all calls
// that end within Per of its appearance belong to that window.
func TestExactUnderFaults(t *testing.T) {
	limit := ratelimit.Limit{Calls: 5, Per: 20 * time.Second}
	withService(t, limit, func(s *service) {
		start := time.Now()
		newOrRecent := func(random *rand.Rand) string {
			newest := int(time.Since(start) / beat)
			return strconv.Itoa(max(0, newest-random.IntN(2)*random.IntN(int(limit.Per/beat))))
		}
		s.load(newOrRecent, func() { s.faults(func() {}) })

		full := 0
		for client, calls := range s.allowed {
			beats, _ := strconv.Atoi(client)
			end := start.Add(time.Duration(beats)*beat + limit.Per*99/100) // for the error of the agreed time

			sum := 0
			for _, c := range calls {
				if c.ended.Before(end) {
					sum += c.cost
				}
			}
			if sum > limit.Calls {
				s.t.Errorf("client %s was allowed %d calls in one window", client, sum)
			}
			if sum == limit.Calls {
				full++
			}
		}
		if full < len(s.allowed)/10 || full == 0 {
			s.t.Errorf("only %d of %d clients have used up their limit", full, len(s.allowed))
		}
	})
}

// After each fault, one of the limiter's keys also loses its TTL.
func TestNoClientIsRefusedForEver(t *testing.T) {
	limit, clients := ratelimit.Limit{Calls: 5, Per: 2 * time.Second, Clients: 2}, []string{"ann", "bob"}
	withService(t, limit, func(s *service) {
		damageAndRecover := func() {
			var keys []kv.Entry
			s.Await("there are keys", func() bool { keys = s.keys("ratelimit/"); return len(keys) > 0 })
			_, err := s.store().Set(s.t.Context(), keys[s.random.IntN(len(keys))].Key, []byte("5"))
			s.check(err)

			time.Sleep(limit.Per)
			since := time.Now()
			time.Sleep(3 * limit.Per)

			s.mu.Lock()
			defer s.mu.Unlock()
			for _, client := range clients {
				if !slices.ContainsFunc(s.allowed[client], func(c allowedCall) bool { return c.ended.After(since) }) {
					s.t.Errorf("%s was refused for three windows", client)
				}
			}
		}
		anyClient := func(random *rand.Rand) string { return clients[random.IntN(len(clients))] }
		s.load(anyClient, func() { s.faults(damageAndRecover) })

		time.Sleep(limit.Per + settling)
		for _, client := range clients {
			for i := range replicas {
				s.allows(s.limiters[i].Load(), client, limit.Calls-1-i)
			}
		}
	})
}
