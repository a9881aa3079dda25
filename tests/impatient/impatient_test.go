package impatient

import (
	"context"
	"flag"
	"log/slog"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/gateway/redis"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/long"
)

var (
	callPattern = flag.String("calls", "", "make only the calls that match this `pattern`")
	duration    = flag.Duration("for", 10*time.Second, "how long concurrent callers run")
	restarts    = flag.Bool("restarts", false, "restart and replace nodes on real sockets, too")
)

func TestMain(m *testing.M) {
	redis.SetClientLogger(nil)
	slog.SetDefault(slog.New(slog.DiscardHandler)) // a client's Reshard warns there
	leak.Main(m)
}

// commonCalls work both in virtual time and on real sockets.
var commonCalls = slices.Concat(keyCalls, limitCalls, liveCalls, lockCalls, messageCalls, shardCalls, nodeCalls, clientCalls, httpCalls)

// TestEachMoment makes one call at a time, in virtual time, and gives it up at each of its steps.
func TestEachMoment(t *testing.T) {
	long.Test(t)
	testEachMoment(t, 1)
}

func TestEachMomentAtEachNode(t *testing.T) {
	long.Costly(t)
	testEachMoment(t, voters+1)
}

// testEachMoment makes each call at this many random nodes.
func testEachMoment(t *testing.T, nodes int) {
	for name, calls := range map[string][]call{
		"keys":       keyCalls,
		"limits":     limitCalls,
		"live":       liveCalls,
		"locks":      lockCalls,
		"messages":   messageCalls,
		"shards":     shardCalls,
		"node":       nodeCalls,
		"client":     clientCalls,
		"proxy":      proxyCalls,
		"HTTP":       httpCalls,
		"operations": operationCalls,
	} {
		if calls = selected(calls); len(calls) == 0 {
			continue
		}

		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(s *site) {
				s.strict = true
				s.verify(calls, func() {
					for _, call := range calls {
						for _, i := range rand.Perm(len(s.replicas))[:nodes] {
							s.giveUpAtEachMoment(call, i)
						}
					}
				})
			})
		})
	}
}

// TestConcurrentCallers makes all calls at once, in virtual time, while nodes restart.
func TestConcurrentCallers(t *testing.T) {
	long.Test(t)
	inVirtualTime(t, func(s *site) { s.verifyConcurrently(selected(commonCalls), true) })
}

// TestRealSockets makes all calls at once, with real time, sockets, disks and Redis.
func TestRealSockets(t *testing.T) {
	long.Test(t)
	onRealSockets(t).verifyConcurrently(selected(slices.Concat(commonCalls, uploadCalls, gatewayCalls)), *restarts)
}

func selected(calls []call) []call {
	pattern := regexp.MustCompile(*callPattern)
	return slices.DeleteFunc(slices.Clone(calls), func(c call) bool { return !pattern.MatchString(c.name) })
}

// verify runs giveUp, and checks that it has broken nothing. Each call must succeed for a patient
// caller, both before and after.
func (s *site) verify(calls []call, giveUp func()) {
	s.measure(calls)
	before := s.idleGoroutines()

	giveUp()
	s.measure(calls)

	s.checkLeftovers(before)
	s.checkOutcomes()
}

// giveUpAtEachMoment ends a call at each check of its context, and at times throughout its duration.
func (s *site) giveUpAtEachMoment(call call, replica int) {
	usual, _ := s.try(call, replica, never)
	for n := range usual.checks + 1 {
		s.try(call, replica, atCheck(n))
		s.try(call, replica, atCheck(n).withCause())
	}

	// Most calls take a few packets. These steps fall between them, and on their arrivals.
	step := max(packetDelay/2, usual.took/12)
	for d := step; d <= usual.took; d += step {
		s.try(call, replica, canceledAfter(d).withCause())
		s.try(call, replica, deadlineAfter(d))
	}
}

// verifyConcurrently gives up random calls at random moments. Nodes restart only in the first half of
// the time, because a restart hides what was left behind.
func (s *site) verifyConcurrently(calls []call, restart bool) {
	const callers = 16
	tryOne := func(calls []call) {
		call := calls[rand.N(len(calls))]
		s.try(call, rand.N(len(s.replicas)), s.usual[call.name].randomMoment())
		time.Sleep(rand.N(2 * time.Millisecond))
	}

	if restart {
		s.measure(operationCalls)
	}
	s.verify(calls, func() {
		var calling sync.WaitGroup
		defer calling.Wait()
		ctx, stop := context.WithCancel(s.t.Context())
		defer stop()

		for range callers {
			calling.Go(func() {
				for ctx.Err() == nil && !s.t.Failed() {
					tryOne(calls)
				}
			})
		}

		for half := time.Now().Add(*duration / 2); time.Now().Before(half); time.Sleep(rand.N(time.Second)) {
			if restart {
				tryOne(operationCalls)
			}
		}
		time.Sleep(*duration / 2)
	})
}
