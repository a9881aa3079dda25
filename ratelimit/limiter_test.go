package ratelimit_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/ratelimit"
)

func TestInvalidArguments(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		node, valid := s.Node("alpha"), ratelimit.Limit{Calls: 3, Per: time.Second}
		for _, tc := range []struct {
			node  *kith.Node
			name  string
			limit ratelimit.Limit
			want  string
		}{
			{nil, "a", valid, "node is nil"},
			{node, "", valid, "the name"},
			{node, "\xff", valid, "the name"},
			{node, strings.Repeat("a", 129), valid, "the name"},
			{node, "a", ratelimit.Limit{Per: time.Second}, "Limit.Calls is 0"},
			{node, "a", ratelimit.Limit{Calls: -1, Per: time.Second}, "Limit.Calls is -1"},
			{node, "a", ratelimit.Limit{Calls: 1}, "Limit.Per is 0s"},
			{node, "a", ratelimit.Limit{Calls: 1, Per: 60}, "Limit.Per is 60ns"},
			{node, "a", ratelimit.Limit{Calls: 1, Per: time.Second, Clients: -1}, "Limit.Clients is -1"},
		} {
			if _, err := ratelimit.New(tc.node, tc.name, tc.limit); !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), tc.want) {
				s.t.Errorf("got %v, want an error with %q", err, tc.want)
			}
		}

		valid.LocalFallback = true
		for _, n := range []int{-1, 0, 4} {
			if r, err := s.limiter("alpha", valid).AllowN(s.t.Context(), "ann", n); r.Allowed || !errors.Is(err, kv.ErrInvalid) {
				s.t.Errorf("a cost of %d: got %+v, %v", n, r, err)
			}
		}
	})
}

func TestWindow(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		limit := ratelimit.Limit{Calls: 2, Per: time.Minute}
		alpha, bravo := s.limiter("alpha", limit), s.limiter("bravo", limit)

		s.allows(alpha, "ann", 1)
		time.Sleep(20 * time.Second)
		s.allows(bravo, "bob", 1)
		s.allows(bravo, "ann", 0)
		s.refuses(alpha, "ann", 40*time.Second)

		other, err := ratelimit.New(s.Node("alpha"), "other", limit)
		s.check(err)
		s.allows(other, "ann", 1)

		time.Sleep(s.refuses(bravo, "ann", 40*time.Second).RetryAfter)
		s.allows(bravo, "ann", 1)
		s.allows(alpha, "bob", 0)
		s.refuses(alpha, "bob", 20*time.Second)
	})
}

func TestCost(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		for _, calls := range []int{10, math.MaxInt} {
			l := s.limiter("bravo", ratelimit.Limit{Calls: calls, Per: math.MaxInt64, Clients: math.MaxInt})
			for _, step := range []struct {
				cost      int
				allowed   bool
				remaining int
			}{{calls - 3, true, 3}, {4, false, 3}, {calls, false, 3}, {3, true, 0}, {1, false, 0}} {
				r, err := l.AllowN(s.t.Context(), fmt.Sprint(calls), step.cost)
				if err != nil || r.Allowed != step.allowed || r.Remaining != step.remaining {
					s.t.Errorf("limit %d, %+v: got %+v, %v", calls, step, r, err)
				}
			}
		}
	})
}

func TestDeployChangesLimit(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		old := s.limiter("alpha", ratelimit.Limit{Calls: 2, Per: time.Minute, Clients: 2})
		s.allows(old, "ann", 1)
		s.allows(old, "ann", 0)

		s.refuses(s.limiter("charlie", ratelimit.Limit{Calls: 1, Per: time.Hour}), "ann", time.Minute)
		short := s.limiter("bravo", ratelimit.Limit{Calls: 3, Per: time.Second, Clients: 2})
		s.allows(short, "ann", 0)
		s.refuses(short, "ann", time.Minute)

		for range 5 { // one client, however many windows it has within the former Per
			time.Sleep(s.allows(short, "bob", 2).ResetAfter)
		}
	})
}

func TestReset(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		limit := ratelimit.Limit{Calls: 1, Per: time.Minute, Clients: 2}
		alpha, bravo := s.limiter("alpha", limit), s.limiter("bravo", limit)
		s.check(alpha.Reset(s.t.Context(), "ann")) // without a count

		s.allows(alpha, "bob", 0)
		time.Sleep(30 * time.Second)
		for range 5 { // one client, however often it begins again
			s.allows(alpha, "ann", 0)
			s.refuses(alpha, "ann", time.Minute)
			s.check(alpha.Reset(s.t.Context(), "ann"))
		}
		time.Sleep(settling)
		s.allows(bravo, "ann", 0)
		s.refuses(bravo, "bob", 30*time.Second)
		s.fails(bravo, "eve", ratelimit.ErrTooManyClients)

		// A client of the previous period makes no room in this one.
		time.Sleep(31 * time.Second)
		s.allows(bravo, "bob", 0)
		s.allows(bravo, "cat", 0)
		s.check(bravo.Reset(s.t.Context(), "ann"))
		s.fails(bravo, "eve", ratelimit.ErrTooManyClients)
	})
}

func TestTooManyClients(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		limit := ratelimit.Limit{Calls: 2, Per: time.Minute, Clients: 2}
		l := s.limiter("alpha", limit)
		s.allows(l, "ann", 1)
		s.allows(l, "bob", 1)

		for i := range 100 {
			if err := s.fails(l, fmt.Sprint(i), ratelimit.ErrTooManyClients); kith.OutcomeOf(err) != kith.NotDone {
				s.t.Fatal(err)
			}
		}
		if lines := s.log.warnings(); len(lines) != 1 || !strings.Contains(lines[0], "raise Limit.Clients") {
			s.t.Errorf("the warnings are %q", lines)
		}
		s.allows(l, "ann", 0)

		limit.LocalFallback = true
		lenient := s.limiter("bravo", limit)
		s.allows(lenient, "eve", 1)
		s.allows(lenient, "eve", 0)
		s.refuses(lenient, "eve", time.Minute)
		if keys := s.keys("ratelimit/hits/"); len(keys) != 2 {
			s.t.Errorf("the keys are %v", keys)
		}

		time.Sleep(time.Minute)
		s.allows(l, "eve", 1)
	})
}

// Other programs and operators can write the keys of a limiter.
func TestDamagedCounts(t *testing.T) {
	limit := ratelimit.Limit{Calls: 2, Per: 2 * time.Second, Clients: 3}
	set := func(value string, options ...kv.SetOption) func(*site, string) {
		return func(s *site, key string) {
			_, err := s.store().Set(s.t.Context(), key, []byte(value), options...)
			s.check(err)
		}
	}
	addLate := func(delta int64) func(*site, string) {
		return func(s *site, key string) {
			time.Sleep(limit.Per + settling)
			_, err := s.store().Add(s.t.Context(), key, delta)
			s.check(err)
		}
	}
	damages := map[string]func(*site, string){
		"set to 0":     set("0"),
		"set to full":  set("3"),
		"ephemeral":    set("3", kv.Ephemeral()),
		"no number":    set("1\n", kv.TTL(time.Hour)),
		"empty":        set(""),
		"long number":  set(strings.Repeat("0", 21), kv.TTL(time.Hour)),
		"late refund":  addLate(-1),
		"late reading": addLate(0),
	}

	inVirtualTime(t, func(s *site) {
		// alpha writes the damage, and so has it in its copy. A slow follower learns of it from its own write.
		follower := s.Nodes()[2].Name()
		if follower == s.leader().Name() {
			follower = "bravo"
		}
		s.SetSchedulingDelay(follower, 20*time.Millisecond)

		for _, node := range []string{"alpha", follower} {
			l := s.limiter(node, limit)
			for _, prefix := range []string{"ratelimit/hits/", "ratelimit/clients/"} {
				for name, damage := range damages {
					s.t.Log(node, prefix, name)
					s.allows(l, "ann", 1)
					damage(s, s.keys(prefix)[0].Key)

					client := "ann"
					if prefix == "ratelimit/clients/" {
						client = "bob"
					}
					s.allows(l, client, 1)
					s.allows(l, client, 0)
					s.refuses(l, client, limit.Per)
					s.allows(l, "cat", 1)

					time.Sleep(limit.Per + settling)
					if left := s.keys("ratelimit/"); len(left) > 0 {
						s.t.Fatalf("these keys outlast their window: %v", left)
					}
				}
			}
		}
	})
}

// A replica that repairs a count late must not delete the window that another one has begun.
func TestConcurrentRepairsStayExact(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		limit := ratelimit.Limit{Calls: 3, Per: time.Hour}
		s.AddObserver("olga")
		s.awaitReady()
		s.SetSchedulingDelay("charlie", 20*time.Millisecond)

		s.allows(s.limiter("olga", limit), "ann", 2)
		_, err := s.store().Set(s.t.Context(), s.keys("ratelimit/hits/")[0].Key, []byte("junk"))
		s.check(err)
		time.Sleep(settling)

		var allowed atomic.Int64
		var calls sync.WaitGroup
		for _, node := range s.Nodes() {
			l := s.limiter(node.Name(), limit)
			for range limit.Calls {
				calls.Go(func() {
					if r, err := l.Allow(s.t.Context(), "ann"); err != nil {
						s.t.Error(err)
					} else if r.Allowed {
						allowed.Add(1)
					}
				})
			}
		}
		calls.Wait()
		if allowed.Load() != int64(limit.Calls) {
			s.t.Errorf("%d calls were allowed, want %d", allowed.Load(), limit.Calls)
		}
	})
}

func TestClientsAppearNowhere(t *testing.T) {
	const secret = "ann@example.org"
	inVirtualTime(t, func(s *site) {
		clients := []string{secret, secret + "/", secret + "\xff\x00", strings.Repeat(secret, 100_000), ""}
		l := s.limiter("alpha", ratelimit.Limit{Calls: 2, Per: time.Minute, Clients: len(clients)})
		for _, client := range clients {
			s.allows(l, client, 1)
		}

		var backup bytes.Buffer
		s.check(s.Node("alpha").Backup(s.t.Context(), &backup))
		keys := s.keys("")
		if !bytes.Contains(backup.Bytes(), []byte(keys[len(keys)-1].Key)) {
			s.t.Fatal("a search of the backup does not find keys")
		}

		canceled, cancel := context.WithCancel(s.t.Context())
		cancel()
		_, gaveUp := l.Allow(canceled, secret)
		_, tooCostly := l.AllowN(s.t.Context(), secret, 3)
		tooMany := s.fails(l, secret+"2", ratelimit.ErrTooManyClients)
		s.Partition([]string{"alpha"})
		errs := []error{gaveUp, tooCostly, tooMany, s.fails(l, secret, kith.ErrNoQuorum), l.Reset(s.t.Context(), secret)}

		for place, text := range map[string]string{
			"keys":   fmt.Sprintf("%+v", keys),
			"backup": backup.String(),
			"errors": fmt.Sprint(errs),
			"status": fmt.Sprintf("%+v", s.Node("alpha").Status()),
			"log":    s.log.String(),
		} {
			if strings.Contains(text, secret) {
				s.t.Errorf("the client appears in the %s", place)
			}
		}
		if len(s.log.warnings()) != 2 || slices.Contains(errs, nil) {
			s.t.Errorf("the warnings are %q, and the errors %v", s.log.warnings(), errs)
		}
	})
}
