package ratelimit_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/ratelimit"
)

// burst makes ten calls at once. It returns how many were allowed, and how many took longer than wait.
func (s *site) burst(l *ratelimit.Limiter, wait time.Duration) (allowed, slow int) {
	var mu sync.Mutex
	var calls sync.WaitGroup
	for i := range 10 {
		calls.Go(func() {
			began := time.Now()
			r, err := l.Allow(s.t.Context(), fmt.Sprint("burst", i))
			isSlow := time.Since(began) > wait
			if err != nil && (!errors.Is(err, kith.ErrNoQuorum) || !isSlow && kith.OutcomeOf(err) != kith.NotDone) {
				s.t.Errorf("call %d: %v", i, err)
			}

			mu.Lock()
			defer mu.Unlock()
			if r.Allowed {
				allowed++
			}
			if isSlow {
				slow++
			}
		})
	}
	calls.Wait()
	return allowed, slow
}

func (s *site) wantBurst(l *ratelimit.Limiter, wait time.Duration, wantAllowed, wantSlow int) {
	s.t.Helper()
	if allowed, slow := s.burst(l, wait); allowed != wantAllowed || slow != wantSlow {
		s.t.Errorf("%d calls were allowed, and %d took more than %v; want %d and %d", allowed, slow, wait, wantAllowed, wantSlow)
	}
}

func TestOutageSlowsOneCall(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		l := s.limiter("alpha", ratelimit.Limit{Calls: 100, Per: time.Hour})
		s.allows(l, "ann", 99)
		s.Partition([]string{"alpha"})

		s.wantBurst(l, timeout-1, 0, 10)
		s.wantBurst(l, 0, 0, 1)
		s.wantBurst(l, 0, 0, 1)
		time.Sleep(time.Minute)
		s.wantBurst(l, 250*time.Millisecond, 0, 1)

		lines := s.log.warnings()
		if len(lines) != 3 || !strings.Contains(lines[2], "no majority") || !strings.Contains(lines[2], "limiter=test") {
			s.t.Errorf("the warnings are %q", lines)
		}

		// No call has noticed the end of the outage.
		s.Heal()
		s.awaitReady()
		time.Sleep(time.Second)
		s.wantBurst(l, time.Second, 10, 0)
	})
}

func TestCallersTimeoutIsNoOutage(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		l := s.limiter("alpha", ratelimit.Limit{Calls: 100, Per: time.Hour, LocalFallback: true})
		s.Partition([]string{"alpha"})

		ctx, cancel := context.WithTimeout(s.t.Context(), timeout-time.Millisecond)
		defer cancel()
		if r, err := l.Allow(ctx, "ann"); r.Allowed || !errors.Is(err, context.DeadlineExceeded) || len(s.log.warnings()) > 0 {
			s.t.Errorf("got %+v, %v, and the warnings %q", r, err, s.log.warnings())
		}
		s.wantBurst(l, timeout-1, 10, 10)
	})
}

func TestCutOffNodeRefusesUntilWindowEnds(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		limit := ratelimit.Limit{Calls: 1, Per: time.Minute, Clients: 1}
		l := s.limiter("alpha", limit)
		s.allows(s.limiter("bravo", limit), "ann", 0)
		s.refuses(l, "ann", time.Minute)

		s.Partition([]string{"alpha"})
		time.Sleep(30 * time.Second)
		s.fails(l, "bob", ratelimit.ErrTooManyClients)
		time.Sleep(s.refuses(l, "ann", 30*time.Second).RetryAfter)
		s.fails(l, "ann", kith.ErrNoQuorum)
		s.fails(l, "bob", kith.ErrNoQuorum)
	})
}

// The copy of a node that has restarted shows the TTL from before its stop.
func TestRestartedNodeDistrustsItsCopy(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		limit := ratelimit.Limit{Calls: 1, Per: time.Minute}
		s.allows(s.limiter("alpha", limit), "ann", 0)
		time.Sleep(2 * time.Second)

		s.Kill("alpha")
		time.Sleep(limit.Per)
		s.Partition([]string{"alpha"})
		s.Restart("alpha")
		l := s.limiter("alpha", limit)
		s.fails(l, "ann", kith.ErrNoQuorum)

		s.allows(s.limiter("bravo", limit), "ann", 0)
		s.Heal()
		s.awaitReady()
		r, err := l.Allow(s.t.Context(), "ann")
		s.check(err)
		s.Partition([]string{"alpha"})
		s.refuses(l, "ann", r.RetryAfter)
	})
}

// A node learns the leader's name before it gets the changes that it has missed.
func TestRestartedNodeThatKnowsLeaderDistrustsItsCopy(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		limit := ratelimit.Limit{Calls: 1, Per: time.Minute}
		s.allows(s.limiter("alpha", limit), "ann", 0)
		time.Sleep(2 * time.Second)

		s.Kill("alpha")
		time.Sleep(limit.Per)
		s.Restart("alpha")
		for s.Node("alpha").Status().Consensus.Leader == "" {
			time.Sleep(100 * time.Microsecond)
		}
		s.Partition([]string{"alpha"})
		s.fails(s.limiter("alpha", limit), "ann", kith.ErrNoQuorum)
	})
}

func TestLocalFallback(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		l := s.limiter("alpha", ratelimit.Limit{Calls: 2, Per: time.Minute, Clients: 2, LocalFallback: true})
		s.Partition([]string{"alpha"})
		time.Sleep(timeout)

		// Each of these calls is the one that tries.
		s.allows(l, "ann", 1)
		s.allows(l, "ann", 0)
		s.refuses(l, "ann", time.Minute-2*timeout)
		s.allows(l, "bob", 1)
		s.refuses(l, "eve", time.Minute-4*timeout) // the table is full

		if err := l.Reset(s.t.Context(), "bob"); !errors.Is(err, kith.ErrNoQuorum) {
			s.t.Errorf("Reset: %v", err)
		}
		s.allows(l, "eve", 1)
		time.Sleep(time.Minute - 7*timeout)
		s.allows(l, "bob", 1) // in the place of ann

		if lines := s.log.warnings(); len(lines) == 0 || !strings.Contains(lines[0], "no majority") {
			s.t.Errorf("the warnings are %q", lines)
		}

		s.Heal()
		s.awaitReady()
		s.allows(l, "cat", 1)
		if keys := s.keys("ratelimit/hits/"); len(keys) != 1 {
			s.t.Errorf("the keys are %v", keys)
		}
	})
}

func TestBlockedLogHoldsUpOneCall(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		l := s.limiter("alpha", ratelimit.Limit{Calls: 1, Per: time.Hour, Clients: 1})
		s.allows(l, "ann", 0)
		s.BlockLog("alpha")

		var first sync.WaitGroup
		first.Go(func() { l.Allow(s.t.Context(), "bob") })
		time.Sleep(time.Minute)
		s.fails(l, "eve", ratelimit.ErrTooManyClients)

		s.Heal()
		first.Wait()
	})
}

// The first call needs only a majority, also if the leader has never met the third node.
func TestFirstCallWithMemberDown(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		for _, name := range []string{"charlie", "bravo", "alpha"} {
			s.Kill(name)
		}
		s.Restart("alpha")
		s.Restart("bravo")
		s.awaitReady()

		s.allows(s.limiter("alpha", ratelimit.Limit{Calls: 1, Per: time.Hour}), "ann", 0)
	})
}
