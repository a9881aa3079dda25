package shard_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// tally counts events by key. The result of an event is the new count.
type tally map[string]int

type hit struct{ Key string }

func (t *tally) add(h hit) int {
	(*t)[h.Key]++
	return (*t)[h.Key]
}

type tallyMachine = shard.Machine[tally, hit, int]

func serveTally(options ...shard.MachineOption) function {
	return func(ctx context.Context, s *shard.Shard) error {
		m, err := shard.OpenMachine(ctx, s, (*tally).add, options...)
		if err != nil {
			return err
		}
		return m.Serve(nil)
	}
}

func (h *heldShard) openTally(options ...shard.MachineOption) *tallyMachine {
	h.t.Helper()

	m, err := shard.OpenMachine(h.ctx, h, (*tally).add, options...)
	if err != nil {
		h.t.Fatal(err)
	}
	return m
}

func wantResult(t *testing.T, m *tallyMachine, id string, want int) {
	t.Helper()

	if got, err := m.Do(t.Context(), hit{}, shard.RequestID(id)); got != want || err != nil {
		t.Errorf("request %q: got %d and %v, want %d", id, got, err, want)
	}
}

func wantHit(t *testing.T, to shard.Sender, key string, want int, options ...shard.DoOption) {
	t.Helper()

	if got, err := shard.Do[int](t.Context(), to, key, hit{key}, options...); got != want || err != nil {
		t.Fatalf("key %q: got %d and %v, want %d", key, got, err, want)
	}
}

// TestRepeatedRequestGetsTheFirstResult: within one write, and on the next owner from a snapshot and
// from the records after it.
func TestRepeatedRequestGetsTheFirstResult(t *testing.T) {
	withService(t, 2, 1, func(t *testing.T, s *service) {
		for _, node := range []string{"alpha", "bravo"} {
			held := s.hold(node)
			m := held.openTally()
			for i := 1; i <= 70; i++ {
				var wg sync.WaitGroup
				for range 3 {
					wg.Go(func() { wantResult(t, m, fmt.Sprint("é ", i), i) })
				}
				wg.Wait()
			}
			held.crash()
		}
		wantResult(t, s.hold("alpha").openTally(), "new", 71)
	})
}

func TestRequestsAreKeptForATimeAndANumber(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		m := s.hold("alpha").openTally(shard.KeepRequests(10*time.Second, 2))
		wantResult(t, m, "a", 1)
		time.Sleep(9 * time.Second)
		wantResult(t, m, "b", 2)
		wantResult(t, m, "a", 1)
		wantResult(t, m, "c", 3)
		wantResult(t, m, "a", 4)

		time.Sleep(11 * time.Second)
		wantResult(t, m, "d", 5)
		wantResult(t, m, "a", 6)
	})
}

// lostReply loses the reply to the first attempt, and then calls meanwhile.
type lostReply struct {
	shard.Sender
	meanwhile func()
}

func (l lostReply) Send(ctx context.Context, r shard.Request) (transport.Message, error) {
	reply, err := l.Sender.Send(ctx, r)
	if err == nil && r.First.IsZero() {
		l.meanwhile()
		return transport.Message{}, outcome.AtLeast(errNoReply, outcome.Unknown)
	}
	return reply, err
}

func TestDoRetriesAfterAnUnknownOutcome(t *testing.T) {
	withService(t, 2, 1, func(t *testing.T, s *service) {
		set, small := s.set("bravo"), serveTally(shard.KeepRequests(time.Hour, 10))
		stop := s.run("alpha", small)
		restart := func(fn function) { stop(); stop = s.run("alpha", fn) }
		wantHit(t, lostReply{set, func() { restart(small) }}, "a", 1)

		// The next owner has room for more IDs, but the snapshot does not have this one.
		flood := func() {
			for i := range 64 {
				wantHit(t, set, "other", i+1)
			}
			restart(serveTally())
		}
		_, err := shard.Do[int](t.Context(), lostReply{set, flood}, "a", hit{"a"})
		if !errors.Is(err, shard.ErrForgotten) || kith.OutcomeOf(err) != kith.Unknown {
			t.Errorf("after a flood: %v", err)
		}
		wantHit(t, set, "a", 3)

		_, err = shard.Do[int](t.Context(), lostReply{set, func() { restart(echo) }}, "a", hit{"a"})
		if !errors.Is(err, shard.ErrInvalid) || kith.OutcomeOf(err) != kith.Unknown {
			t.Errorf("a refused retry: %v", err)
		}
	})
}

func TestOwnerWithoutAMachineRefusesDo(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.hold("alpha").Handle(func(context.Context, transport.Message) (transport.Message, error) {
			t.Error("the handler has run")
			return transport.Message{}, nil
		})

		_, err := shard.Do[int](t.Context(), s.set("alpha"), "a", hit{})
		wantNotDone(t, err, shard.ErrInvalid, "Machine.Serve")
	})
}

func TestOlderOwnerRefusesANewKindOfEvent(t *testing.T) {
	type newHit struct {
		Key   string
		Reset bool `json:",omitzero"`
	}

	withService(t, 2, 1, func(t *testing.T, s *service) {
		s.run("alpha", serveTally())
		set, id := s.set("bravo"), shard.RequestID("1")

		_, err := shard.Do[int](t.Context(), set, "a", newHit{"a", true}, id)
		wantNotDone(t, err, shard.ErrInvalid, `unknown field "Reset"`)
		_, err = transport.TypedCall[int](t.Context(), set.Call, "a", newHit{"a", true})
		wantNotDone(t, err, shard.ErrInvalid, `unknown field "Reset"`)

		if n, err := transport.TypedCall[int](t.Context(), set.Call, "a", newHit{Key: "a"}); n != 1 || err != nil {
			t.Errorf("a known kind: %d, %v", n, err)
		}
		wantHit(t, set, "a", 2, id)
	})
}

func TestMachineRefuses(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		held, ctx, set := s.hold("alpha"), t.Context(), s.set("alpha")
		_, err := shard.OpenMachine(ctx, held, func(*int, int) error { return nil })
		wantNotDone(t, err, shard.ErrInvalid, "result is an interface")
		_, err = shard.OpenMachine(ctx, held, (*tally).add, shard.KeepRequests(0, 1))
		wantNotDone(t, err, shard.ErrInvalid, "must be positive")

		m, err := shard.OpenMachine(ctx, held, func(_ *int, n int) float64 { return math.Sqrt(float64(4 / n)) })
		if err != nil {
			t.Fatal(err)
		}
		m.Serve(nil)

		for _, id := range []string{"", "a\tb", "\xff", strings.Repeat("x", 129)} {
			_, err = shard.Do[float64](ctx, set, "", 1, shard.RequestID(id))
			wantNotDone(t, err, shard.ErrInvalid, "request ID")
		}
		_, err = shard.Do[float64](ctx, set, "", 0)
		wantNotDone(t, err, shard.ErrInvalid, "divide by zero")

		for _, event := range []int{-1, 1} { // the results are NaN, and not a string
			if _, err = shard.Do[string](ctx, set, "", event); err == nil || kith.OutcomeOf(err) != kith.Done {
				t.Errorf("event %d: %v", event, err)
			}
		}
	})
}

// TestJournalAndMachineOpenEachOther: a release that is rolled back keeps the IDs and results.
func TestJournalAndMachineOpenEachOther(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		held := s.hold("alpha")
		wantResult(t, held.openTally(), "a", 1)
		held.crash()

		held = s.hold("alpha")
		j, err := shard.OpenJournal(t.Context(), held, func(t *tally, h hit) { t.add(h) })
		for i := 0; i < 70 && err == nil; i++ {
			err = j.Append(t.Context(), hit{})
		}
		if held.release(); err != nil {
			t.Fatal(err)
		}

		m := s.hold("alpha").openTally()
		wantResult(t, m, "a", 1)
		wantResult(t, m, "b", 72)
	})
}

func TestCallByIndex(t *testing.T) {
	withService(t, 2, 3, func(t *testing.T, s *service) {
		s.runAll(echo)
		set := s.set("alpha")
		for i := range set.Count() {
			if reply, err := set.At(i).Call(t.Context(), "report", []byte("now")); string(reply.Body) != fmt.Sprint(i, " report now") {
				t.Errorf("shard %d: %q, %v", i, reply.Body, err)
			}
		}
		for _, i := range []int{-1, 3} {
			_, err := set.At(i).Call(t.Context(), "", nil)
			wantNotDone(t, err, shard.ErrInvalid, "0 to 2")
		}
	})
}

// TestDeletionsPassAFullQuota: each shares its write with events that do not fit, and frees less
// than its request ID takes.
func TestDeletionsPassAFullQuota(t *testing.T) {
	withService(t, 2, 1, func(t *testing.T, s *service) {
		apply := func(n *notes, note string) int { n.add(note); return len(*n) }
		held := s.hold("alpha")
		m, err := shard.OpenMachine(t.Context(), held, apply)
		for i := 0; i < 30 && err == nil; i++ {
			_, err = m.Do(t.Context(), "n")
		}
		if err != nil {
			t.Fatal(err)
		}
		m.Serve(nil)
		if _, err := s.Node("alpha").KV().Set(t.Context(), "ballast", make([]byte, 2000)); err != nil {
			t.Fatal(err)
		}
		s.setJournalLimits(kith.Limits{StateBytes: 1024})
		if _, err := m.Do(t.Context(), "-"); err != nil { // replaces the records, which would make room
			t.Fatal(err)
		}

		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				event, want := strings.Repeat("x", 20_000), kv.ErrQuota
				if i%4 == 3 {
					event, want = "-", nil
				}
				if _, err := shard.Do[int](t.Context(), s.set("bravo"), "", event); !errors.Is(err, want) {
					t.Errorf("event %d: got %v, want %v", i, err, want)
				}
			})
		}
		wg.Wait()

		held.release()
		s.setJournalLimits(kith.Limits{StateBytes: 1 << 20})
		if n := len(notesOf(s.hold("alpha").open())); n != 24 {
			t.Errorf("%d notes are left", n)
		}
	})
}
