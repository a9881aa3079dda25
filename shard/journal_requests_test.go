package shard_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

func TestResultsAreDroppedBeforeTheirIDs(t *testing.T) {
	withService(t, 2, 1, func(t *testing.T, s *service) {
		own := serveMachine(func(n *int, size int) string { *n++; return fmt.Sprint(*n, strings.Repeat(" ", size)) })
		do := func(id int) (string, error) {
			text, err := shard.Do[string](t.Context(), s.set("bravo"), "", 900_000, shard.RequestID(fmt.Sprint(id)))
			return strings.TrimSpace(text), err
		}

		for _, ids := range [][]int{{1, 2, 3}, {3, 4}} { // of two owners
			stop := s.run("alpha", own)
			for _, id := range ids {
				if got, err := do(id); got != fmt.Sprint(id) {
					t.Errorf("request %d: %q, %v", id, got, err)
				}
			}
			if _, err := do(1); !errors.Is(err, shard.ErrNoResult) || kith.OutcomeOf(err) != kith.Done {
				t.Errorf("the first request again: %v", err)
			}
			stop()
		}
	})
}

// TestRequestIsItsKeyAndItsID: also on the next owner, and after a reshard.
func TestRequestIsItsKeyAndItsID(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		id := shard.RequestID("1")
		sendBoth := func() {
			var wg sync.WaitGroup
			for key, want := range map[string]int{"a": 2, "b": 1} {
				for range 3 {
					wg.Go(func() {
						if got, err := shard.Do[int](t.Context(), s.set("alpha"), key, hit{key}, id); got != want {
							t.Errorf("key %q: got %d and %v, want %d", key, got, err, want)
						}
					})
				}
			}
			wg.Wait()
		}

		for round := range 2 {
			held := s.hold("alpha")
			m := held.openTally()
			if m.Serve(nil); round == 0 {
				wantHit(t, s.set("alpha"), "a", 1)
				wantHit(t, s.set("alpha"), "a", 2, id)
			}
			sendBoth()
			wantResult(t, m, "1", 2) // without a key
			wantHit(t, s.set("alpha").At(0), "", 2, id)
			held.crash()
		}

		s.reshardWith(2, (*tally).split)
		s.run("alpha", serveTally())
		sendBoth()
		wantHit(t, s.set("alpha"), "b", 2)
	})
}

// TestTakeoverDoesNotAgeARetry: the journal has the IDs of two seconds, and has no owner for longer.
// A retry whose ID was really forgotten must still be refused.
func TestTakeoverDoesNotAgeARetry(t *testing.T) {
	for _, names := range [][2]string{{"alpha", "bravo"}, {"bravo", "charlie"}} { // with and without the leader
		withService(t, 3, 1, func(t *testing.T, s *service) {
			own, set := serveTally(shard.KeepRequests(time.Hour, 20)), s.set(names[1])
			s.run(names[0], own)
			s.awaitBalanced(1)
			s.run(names[1], own)

			var sent []time.Time
			for i := range 50 {
				time.Sleep(100 * time.Millisecond)
				sent = append(sent, time.Now())
				wantHit(t, set, "a", i+1, shard.RequestID(fmt.Sprint(i)))
			}
			s.PowerOff(names[0])

			retry := func(id int, first time.Time) error {
				_, err := set.Send(t.Context(), shard.Request{Key: "a", ID: fmt.Sprint(id), First: first, Event: []byte(`{"Key":"a"}`)})
				return err
			}
			failed := time.Now()
			s.awaitBalanced(1)
			if err := retry(29, sent[29]); !errors.Is(err, shard.ErrForgotten) {
				t.Errorf("the last request that was forgotten: %v", err)
			}
			if err := retry(50, failed); err != nil {
				t.Errorf("a request that has waited for %v: %v", time.Since(failed), err)
			}
		})
	}
}

func TestRead(t *testing.T) {
	withService(t, 2, 1, func(t *testing.T, s *service) {
		ctx, set, held := t.Context(), s.set("bravo"), s.hold("alpha")
		m := held.openTally()
		m.Serve(nil)
		wantHit(t, set, "a", 1)

		_, err := shard.Read[int](ctx, set, "a", "share", hit{"a"})
		wantNotDone(t, err, shard.ErrInvalid, `no read "share"`)

		share := func(t *tally, h hit) int { return 100 / (*t)[h.Key] }
		wantNotDone(t, shard.HandleRead(m, "a b", share), shard.ErrInvalid, "name of a read")
		if err := shard.HandleRead(m, "share", share); err != nil {
			t.Fatal(err)
		}

		meanwhile := func() { wantHit(t, set, "a", 2) }
		if got, err := shard.Read[int](ctx, lostReply{set, meanwhile}, "a", "share", hit{"a"}); got != 50 {
			t.Errorf("got %d, %v", got, err)
		}
		_, err = shard.Read[int](ctx, set, "a", "share", tally{"Since": 1})
		wantNotDone(t, err, shard.ErrInvalid, `unknown field "Since"`)
		_, err = shard.Read[int](ctx, set, "b", "share", hit{"b"})
		wantNotDone(t, err, shard.ErrInvalid, "divide by zero")
		wantHit(t, set, "a", 3)

		_, err = shard.Read[int](within(t, 5*time.Second), lostReply{set, func() { held.release() }}, "a", "share", hit{"a"})
		wantNotDone(t, err, shard.ErrNoOwner, "")
	})
}

func TestChangedAfterALoad(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		for stored := range 2 {
			held := s.hold("alpha")
			m := held.openTally()
			if len(m.Changed()) != stored {
				t.Errorf("%d signals after %d events", len(m.Changed()), stored)
			}
			wantResult(t, m, "a", 1)
			held.release()
		}
	})
}

// TestQuarantineEndsWithAWorkerThatHasTheFix: until then, callers learn the cause.
func TestQuarantineEndsWithAWorkerThatHasTheFix(t *testing.T) {
	long.Test(t)
	const broken = 10
	withService(t, 3, 32, func(t *testing.T, s *service) {
		for _, node := range []string{"alpha", "bravo"} {
			s.run(node, func(ctx context.Context, owned *shard.Shard) error {
				if owned.Index() < broken {
					return errors.New("unknown format")
				}
				return serveTally()(ctx, owned)
			})
		}
		wantCause := func(text string) {
			t.Helper()
			_, err := shard.Do[int](within(t, 5*time.Second), s.set("charlie").At(0), "", hit{})

			// The deadline can fall into an attempt. The error then quotes that of the attempt before.
			if kith.OutcomeOf(err) != kith.Unknown {
				wantNotDone(t, err, shard.ErrNoOwner, text)
			} else if !strings.Contains(err.Error(), text) {
				t.Fatalf("got %v; want %q", err, text)
			}
		}
		wantCause("unknown format")
		time.Sleep(2 * time.Minute)
		wantCause("in quarantine: its function keeps failing")

		began := time.Now()
		s.run("charlie", serveTally())
		for i := range broken {
			wantHit(t, s.set("alpha").At(i), "", 1)
		}
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

// TestRollingRestartWithStateFailsNoCall uses Set.Call, which does not retry after an unknown outcome.
func TestRollingRestartWithStateFailsNoCall(t *testing.T) {
	long.Test(t)
	withService(t, 4, 6, func(t *testing.T, s *service) {
		workers, set := kithtest.Names(3), s.set("delta")
		for _, name := range workers {
			s.run(name, serveTally())
		}

		var callers sync.WaitGroup
		defer callers.Wait()
		restarts, stop := context.WithCancel(t.Context())
		defer stop()
		for index := range s.count {
			callers.Go(func() {
				for want := 1; wakeup.Sleep(restarts, 20*time.Millisecond); want++ {
					if got, err := transport.TypedCall[int](within(t, 2*time.Second), set.At(index).Call, "", hit{}); got != want {
						t.Errorf("shard %d: got %d and %v, want %d", index, got, err, want)
						return
					}
				}
			})
		}

		for _, name := range workers {
			s.awaitBalanced(len(workers))
			if err := s.Node(name).Leave(t.Context()); err != nil {
				t.Fatal(err)
			}
			s.runOn(s.Restart(name), serveTally())
		}
		s.awaitBalanced(len(workers))
	})
}

// lastAttemptTooShort is an agent that says once why the shard has no owner, and then answers too late.
type lastAttemptTooShort struct{ answered bool }

func (a *lastAttemptTooShort) Send(ctx context.Context, _ shard.Request) (transport.Message, error) {
	if a.answered {
		<-ctx.Done()
		return transport.Message{}, ctx.Err()
	}
	a.answered = true
	return transport.Message{}, &outcome.Error{Err: fmt.Errorf("%w (no database)", shard.ErrNoOwner), Outcome: kith.NotDone}
}

func TestDoKeepsTheCauseOfItsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		_, err := shard.Do[int](ctx, new(lastAttemptTooShort), "", 0)
		if kith.OutcomeOf(err) != kith.Unknown || !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "no database") {
			t.Errorf("got %v", err)
		}
	})
}
