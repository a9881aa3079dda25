package shard_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// mustOpen opens a machine, or fails the test.
func mustOpen[State, Event, Result any](h *heldShard, apply func(*State, Event) Result) *shard.Machine[State, Event, Result] {
	h.t.Helper()

	m, err := shard.OpenMachine(h.ctx, h, apply)
	if err != nil {
		h.t.Fatal(err)
	}
	return m
}

func mustDo[State, Event, Result any](t *testing.T, m *shard.Machine[State, Event, Result], event Event, options ...shard.DoOption) Result {
	t.Helper()

	result, err := m.Do(t.Context(), event, options...)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// draw adds a random number to the state, and returns it. It panics for a negative event.
func draw(all *[]int, event int) int {
	*all = append(*all, rand.Int())
	if event < 0 {
		panic("unknown event")
	}
	return (*all)[len(*all)-1]
}

// TestStoredEventNeverRunsAgain: the function depends on chance, and the next owner has another one.
func TestStoredEventNeverRunsAgain(t *testing.T) {
	for _, events := range []int{1, 70} {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			first := s.hold("alpha")
			m := mustOpen(first, draw)

			var drawn []int
			for i := range events {
				drawn = append(drawn, mustDo(t, m, i, shard.RequestID(fmt.Sprint(i))))
			}
			wantDrawn := func(all *[]int) {
				if !slices.Equal(*all, drawn) {
					t.Errorf("got %v, want %v", *all, drawn)
				}
			}
			_, err := m.Do(t.Context(), -1)
			wantNotDone(t, err, shard.ErrInvalid, "unknown event")
			m.Read(wantDrawn)
			first.crash()

			m = mustOpen(s.hold("alpha"), func(*[]int, int) int { t.Error("the function has run"); return 0 })
			m.Read(wantDrawn)
			for i, want := range drawn {
				if got := mustDo(t, m, i, shard.RequestID(fmt.Sprint(i))); got != want {
					t.Errorf("request %d has the result %d, and had %d", i, got, want)
				}
			}
		})
	}
}

func TestEventThatKillsItsProcessIsNotStored(t *testing.T) {
	withService(t, 3, 1, func(t *testing.T, s *service) {
		j, err := shard.OpenJournal(t.Context(), s.hold("bravo"), func(n *notes, note string) {
			if n.add(note); note == "fatal" {
				<-t.Context().Done()
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		appendNotes(t, j, "a")
		if err := j.Append(within(t, time.Second), "fatal"); kith.OutcomeOf(err) != kith.Unknown {
			t.Fatal(err)
		}

		s.Kill("bravo")
		wantNotes(t, s.hold("alpha").open(), "a")
	})
}

// TestReadSeesOnlyStoredState: each write takes a second, and those of one note fail.
func TestReadSeesOnlyStoredState(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		held := s.hold("alpha")
		j := held.open()
		appendNotes(t, j, "a")

		var stored atomic.Int64
		stored.Store(1)
		held.intercept = func(txn journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
			if time.Sleep(time.Second); strings.Contains(string(txn.Ops[0].Value), "refused") {
				return kv.TxnResult{}, &outcome.Error{Outcome: kith.NotDone, Err: errNoReply}
			}
			defer stored.Add(1)
			return send()
		}

		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() {
			for _, note := range []string{"b", "refused", "c", "d"} {
				if err := j.Append(t.Context(), note); (err != nil) != (note == "refused") {
					t.Errorf("%s: %v", note, err)
				}
			}
		})

		for range 4 {
			time.Sleep(100 * time.Millisecond)
			began := time.Now()
			j.Read(func(n *notes) {
				if !slices.Equal(*n, notes{"a", "b", "c", "d"}[:stored.Load()]) || time.Since(began) > time.Second {
					t.Errorf("after %v and %d writes, a read sees %q", time.Since(began), stored.Load(), *n)
				}
			})
		}
	})
}

// picky encodes any number, and decodes only those that are not negative.
type picky int

func (p *picky) UnmarshalJSON(data []byte) error {
	if data[0] == '-' {
		return errors.New("it is negative")
	}
	return json.Unmarshal(data, (*int)(p))
}

// TestStateWithoutJSONRefusesItsEvent: also in a large state, long after an owner's first events.
func TestStateWithoutJSONRefusesItsEvent(t *testing.T) {
	type state struct {
		Ballast, Name string
		Ratio         float64
	}
	type pickyState struct {
		Ballast string
		N       picky
	}
	ballast := strings.Repeat("x", 10_000)

	t.Run("NaN", func(t *testing.T) {
		testRefusal(t, "NaN", func(s *state, n int) { *s = state{Ballast: ballast, Ratio: math.Sqrt(float64(n))} })
	})
	t.Run("text", func(t *testing.T) {
		testRefusal(t, "UTF-8", func(s *state, n int) { *s = state{Ballast: ballast, Name: "é"[:min(n+2, 2)]} })
	})
	t.Run("decoder", func(t *testing.T) {
		testRefusal(t, "it is negative", func(s *pickyState, n int) { *s = pickyState{ballast, picky(n)} })
	})
}

// testRefusal sends the event -1 among others, and wants only that one refused.
func testRefusal[State any](t *testing.T, want string, set func(*State, int)) {
	type counted struct {
		Events int
		State  State
	}
	apply := func(c *counted, n int) int {
		c.Events++
		set(&c.State, n)
		return c.Events
	}

	withService(t, 3, 1, func(t *testing.T, s *service) {
		first := s.hold("alpha")
		m := mustOpen(first, apply)
		for n := range 20 {
			mustDo(t, m, n)
		}

		var wg sync.WaitGroup
		for _, n := range []int{1, 2, 3, -1} { // all but the first share a write
			wg.Go(func() {
				_, err := m.Do(t.Context(), n)
				if refused := errors.Is(err, shard.ErrInvalid) && strings.Contains(err.Error(), want); refused != (n < 0) || !refused && err != nil {
					t.Errorf("event %d: %v", n, err)
				}
			})
			time.Sleep(time.Microsecond)
		}
		wg.Wait()

		first.crash()
		if got := mustDo(t, mustOpen(s.hold("bravo"), apply), 0); got != 24 {
			t.Errorf("%d events have taken effect, want 24", got)
		}
	})
}

// TestSecondEventMeetsTheDecodedState: so a program's first test shows what JSON does not keep.
func TestSecondEventMeetsTheDecodedState(t *testing.T) {
	type state struct {
		Ballast string
		Events  int
		Hidden  int            `json:"-"`
		Holds   map[string]int `json:",omitempty"`
	}

	for _, size := range []int{0, 100_000} {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			apply := func(s *state, _ int) string {
				if s.Events == 0 {
					*s = state{strings.Repeat("x", size), 0, 1, map[string]int{}}
				}
				s.Events++
				return fmt.Sprint(s.Events, s.Hidden, s.Holds != nil)
			}

			held := s.hold("alpha")
			m := mustOpen(held, apply)
			got := []string{mustDo(t, m, 0), mustDo(t, m, 0)}

			held.crash()
			got = append(got, mustDo(t, mustOpen(s.hold("alpha"), apply), 0))
			if want := []string{"1 1 true", "2 0 true", "3 0 true"}; !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestSmallChangeStoresFewBytes(t *testing.T) {
	type state struct {
		Events int
		Items  map[int]string
		Last   int
	}
	const items = 2000
	apply := func(s *state, n int) int {
		if s.Events++; s.Items == nil {
			s.Items = make(map[int]string)
			for i := range items {
				s.Items[2*i] = strings.Repeat("the same text ", 5)
			}
		}
		s.Items[2*n+1], s.Last = s.Items[0], n
		return n
	}

	withService(t, 1, 1, func(t *testing.T, s *service) {
		held := s.hold("alpha")
		m := mustOpen(held, apply)
		mustDo(t, m, 0)
		time.Sleep(time.Second)

		written := 0
		held.intercept = func(txn journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
			for _, op := range txn.Ops {
				written += len(op.Value)
			}
			return send()
		}
		const events = 20
		for n := range events {
			mustDo(t, m, 97*n)
		}
		time.Sleep(time.Minute)
		if held.release(); written > 250*events {
			t.Errorf("%d bytes for each event", written/events)
		}
	})
}

// slowSum takes a tenth of a second to encode.
type slowSum int

func (s *slowSum) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, (*int)(s)) }

func (s *slowSum) MarshalJSON() ([]byte, error) {
	time.Sleep(100 * time.Millisecond)
	return json.Marshal(int(*s))
}

func TestBusyEncodingIsANoticeWhileItLasts(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.run("alpha", serveMachine(func(sum *slowSum, n int) int { *sum += slowSum(n); return 0 }))
		for range 10 {
			s.send(1)
			time.Sleep(2 * time.Second)
		}
		s.wantWarnings()

		s.send(120)
		s.wantWarnings("of a processor on encoding")
		time.Sleep(2 * time.Minute)
		s.wantWarnings()
	})
}
