package admit_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/api/admit"
	"github.com/kith-go/kith/internal/api/usage"
	"github.com/kith-go/kith/internal/base/fair"
	"github.com/kith-go/kith/internal/base/outcome"
)

func TestGateOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := admit.NewGate(1, new(usage.Queue))
		g.Enter(t.Context(), 5, 0) // larger than the gate

		var order string // guarded by g
		var all sync.WaitGroup
		for _, client := range "aaaabbcR" {
			all.Go(func() {
				if client == 'R' {
					g.Resume(t.Context(), 1)
				} else {
					g.Enter(fair.WithClient(t.Context(), string(client)), 1, time.Hour)
				}
				order += string(client)
				g.Leave(1)
			})
			synctest.Wait()
		}

		g.Leave(5)
		if all.Wait(); order != "Rabcabaa" {
			t.Error(order)
		}
	})
}

func TestGateForgetsWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var counts usage.Queue
		g := admit.NewGate(1, &counts)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()

		for _, want := range []error{nil, outcome.ErrOverloaded, context.DeadlineExceeded} {
			if err := g.Enter(ctx, 1, 2*time.Second); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}

		time.AfterFunc(time.Second, func() { g.Leave(1) })
		if err := g.Enter(t.Context(), 1, time.Hour); err != nil {
			t.Error(err)
		}
		if counts.Admitted.Load() != 2 || counts.Refused.Load() != 1 || counts.Dropped.Load() != 1 ||
			counts.Waiting.Load() != 0 || counts.WaitTime.Load() != int64(time.Second) {
			t.Errorf("%+v", &counts)
		}
	})
}

func TestGateAdmitsBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := admit.NewGate(4, new(usage.Queue)).AllowBurst(20)
		for range 2 { // the first burst leaves no trace
			began, admitted := time.Now(), 0
			for g.Enter(t.Context(), 2, time.Second) == nil {
				admitted++
			}
			if admitted != 10 || time.Since(began) != 9*time.Second {
				t.Fatalf("%d were admitted in %v", admitted, time.Since(began))
			}

			g.Leave(2)
			began = time.Now()
			if err := g.Enter(t.Context(), 2, time.Second); err != nil || time.Since(began) > 0 {
				t.Errorf("a turn beside the burst took %v: %v", time.Since(began), err)
			}
			for range admitted {
				g.Leave(2)
			}
		}
	})
}

func TestSharesBecomeEqual(t *testing.T) {
	s := admit.NewShares(90, new(usage.Queue))
	a, b := fair.WithClient(t.Context(), "a"), fair.WithClient(t.Context(), "b")
	fill := func(client context.Context) (n int) {
		for s.Enter(client) == nil {
			n++
		}
		return n
	}

	ofA, ofB := fill(a), 0
	if ofA != 45 {
		t.Errorf("one client has %d places", ofA)
	}
	for range 45 {
		s.Leave(a)
		ofA += fill(a) - 1
		ofB += fill(b)
	}
	if ofA > 31 || ofB < 29 || s.Enter(t.Context()) != nil {
		t.Errorf("two clients have %d and %d places, or a third gets none", ofA, ofB)
	}
}
