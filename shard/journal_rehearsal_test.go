package shard_test

import (
	"context"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/shard"
)

func serveMachine[State, Event, Result any](apply func(*State, Event) Result) function {
	return func(ctx context.Context, s *shard.Shard) error {
		m, err := shard.OpenMachine(ctx, s, apply)
		if err != nil {
			return err
		}
		return m.Serve(nil)
	}
}

// send sends the events 1 to n, and returns the last result.
func (s *service) send(n int) (result int) {
	s.t.Helper()

	for i := range n {
		var err error
		if result, err = shard.Do[int](s.t.Context(), s.set("alpha"), "", i+1); err != nil {
			s.t.Fatal(err)
		}
	}
	return result
}

// wantWarnings checks that there is one warning or notice about journals for each text.
func (s *service) wantWarnings(texts ...string) {
	s.t.Helper()

	checkup := s.Node("alpha").Checkup(s.t.Context())
	got := checkup.Warnings
	for _, f := range checkup.Status.Notices {
		got = append(got, f.Text)
	}
	got = slices.DeleteFunc(got, func(w string) bool { return !strings.Contains(w, "journal") })
	if !slices.EqualFunc(got, texts, strings.Contains) {
		s.t.Errorf("got the warnings %q, want %q", got, texts)
	}
}

// wantMistakes checks that the rehearsals of CheckJournals find one mistake for each text.
func (s *service) wantMistakes(texts ...string) {
	s.t.Helper()

	time.Sleep(journal.IdleTime + time.Second)
	got := journal.Check(s.Node("alpha").Status().Consensus.ClusterID, true)
	if !slices.EqualFunc(got, texts, func(r journal.Report, text string) bool { return strings.Contains(r.Text, text) }) {
		s.t.Errorf("got the mistakes %q, want %q", got, texts)
	}
}

// intSet encodes its elements in any order.
type intSet map[int]bool

func (s intSet) MarshalJSON() ([]byte, error) { return json.Marshal(slices.Collect(maps.Keys(s))) }

func (s *intSet) UnmarshalJSON(data []byte) error {
	var all []int
	err := json.Unmarshal(data, &all)

	*s = intSet{}
	for _, n := range all {
		(*s)[n] = true
	}
	return err
}

func TestFewEventsRevealMistakes(t *testing.T) {
	type state struct {
		At     time.Time
		N      int
		Jobs   map[int]int
		A, B   *int
		Set    intSet
		Empty  map[int]int `json:",omitempty"`
		Hidden int         `json:"-"`
	}
	assign := func(s *state, job int) int {
		if s.Jobs == nil {
			s.Jobs = map[int]int{1: 0, 2: 0, 3: 0, 4: 0, 5: 0, 6: 0}
		}
		for worker := range s.Jobs {
			s.Jobs[worker] = job
			break
		}
		return 0
	}

	needsMap := func(s *state, _ int) int {
		if s.N++; s.N == 1 {
			s.Empty = map[int]int{}
		}
		s.Empty[0]++
		clear(s.Empty)
		return 0
	}

	for name, c := range map[string]struct {
		apply func(*state, int) int
		want  []string
	}{
		"time":    {func(s *state, _ int) int { s.At = time.Now(); return 0 }, []string{"shard 0: a replay differs at state.At; the likely cause is a clock"}},
		"seconds": {func(*state, int) int { return int(time.Now().Unix()) }, []string{"at result; the likely cause is a clock"}},
		"chance":  {func(s *state, _ int) int { s.N = -rand.Int(); return 0 }, []string{"state.N; the likely cause is chance"}},
		"map":     {assign, []string{"the likely cause is the order of a map"}},
		"pointer": {func(s *state, n int) int { s.A, s.B = &n, &n; return 0 }, []string{"state.B is a shared pointer"}},
		"hidden":  {func(s *state, n int) int { s.Hidden += n; return s.Hidden }, []string{"state.Hidden is zero after a snapshot"}},
		"cache":   {func(s *state, n int) int { s.N += n; s.Hidden = 2 * s.N; return s.Hidden }, nil},
		"empty":   {needsMap, []string{"state.Empty is nil after a snapshot, and that changes what later events do"}},
		"set":     {func(s *state, n int) int { s.Set = intSet{n: true, 10: true, 20: true}; return n }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, 1, 1, func(t *testing.T, s *service) {
				stop := s.run("alpha", serveMachine(c.apply))
				s.send(3)
				time.Sleep(3 * time.Second)
				s.send(1)
				stop()
				s.wantMistakes(c.want...)
			})
		})
	}
}

// TestCheckFindsMistakesOfThePast: the state no longer shows the mistake, and its owner is dead.
func TestCheckFindsMistakesOfThePast(t *testing.T) {
	withService(t, 3, 1, func(t *testing.T, s *service) {
		own := serveMachine(func(last *int, n int) int {
			if *last = n; n == 4 {
				*last = 1e8 + rand.IntN(1e8)
			}
			return 0
		})
		s.run("bravo", own)
		s.send(10)
		s.Kill("bravo")

		s.run("alpha", own)
		s.send(3)
		s.wantMistakes("a replay differs at state; the likely cause is chance")
	})
}

func TestCheckWithoutRehearsals(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		var calls atomic.Int64
		s.run("alpha", serveMachine(func(pair *[2]*int, n int) int {
			pair[0], pair[1] = &n, &n
			return int(calls.Add(1))
		}), shard.NoRehearsals())

		s.send(5)
		if s.wantMistakes("state[1] is a shared pointer"); calls.Load() != 5 {
			t.Errorf("%d calls for 5 events", calls.Load())
		}
	})
}

// TestRehearsalChangesNoState: the function puts its owner's own map into a new state, so a rehearsal
// counts in the live state, too.
func TestRehearsalChangesNoState(t *testing.T) {
	type visits struct{ Pages map[string]int }
	own := func(ctx context.Context, s *shard.Shard) error {
		pages := map[string]int{"home": 0}
		return serveMachine(func(v *visits, _ int) int {
			if v.Pages == nil {
				v.Pages = pages
			}
			v.Pages["home"]++
			return v.Pages["home"]
		})(ctx, s)
	}

	for _, how := range []string{"default", "option", "check"} {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			var options []shard.Option
			if how == "option" {
				options = append(options, shard.Rehearsals())
			}

			stop := s.run("alpha", own, options...)
			if got := s.send(6); got != 6 {
				t.Errorf("%s: %d visits, want 6", how, got)
			}
			if how == "check" {
				s.wantMistakes("a replay differs")
			}
			stop()

			s.run("alpha", own)
			if got := s.send(1); got != 7 {
				t.Errorf("%s: the next owner has %d visits, want 7", how, got)
			}
			if how == "default" {
				s.wantWarnings()
			}
		})
	}
}

// TestNextOwnerReplaysNothing: it has another function, and still continues with the same state.
func TestNextOwnerReplaysNothing(t *testing.T) {
	for _, how := range []string{"drain", "idle", "difference"} {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			var options []shard.Option
			if how == "difference" {
				options = append(options, shard.Rehearsals())
			}

			first, calls := s.hold("alpha", options...), 0
			j, err := shard.OpenJournal(t.Context(), first, func(n *notes, note string) {
				if calls++; how == "difference" && calls > 4 {
					note += "?"
				}
				n.add(note)
			})
			if err != nil {
				t.Fatal(err)
			}
			appendNotes(t, j, "a", "b", "c", "d")

			switch how {
			case "drain":
				first.release()
			case "idle":
				time.Sleep(3 * time.Second)
			case "difference":
				appendNotes(t, j, "e") // after the rehearsal
			}
			first.crash()

			next := s.hold("alpha")
			if j, err = shard.OpenJournal(t.Context(), next, func(*notes, string) {}); err != nil {
				t.Fatal(err)
			}
			wantNotes(t, j, "a", "b", "c", "d")

			before := s.export().Version
			time.Sleep(time.Minute)
			if how != "difference" { // which has left an event for the drain
				next.release()
			}
			if s.export().Version != before {
				t.Errorf("%s: an owner without events has written", how)
			}
		})
	}
}

// cachedSum has a loss that does no harm.
type cachedSum struct {
	Sum  int
	Last int `json:"-"`
}

func (c *cachedSum) add(n int) int {
	c.Sum, c.Last = c.Sum+n, n
	return c.Sum
}

func TestSkippedSnapshotIsNoMistake(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		stop := s.run("alpha", serveMachine((*cachedSum).add), shard.NoRehearsals())
		s.send(1)
		stop()
		s.wantWarnings()

		stop = s.run("alpha", serveMachine((*cachedSum).add))
		s.send(1)
		stop()
		s.wantWarnings("replays the latest events, because state.Last")
		s.CheckJournals()
	})
}

func TestStateThatDiffersIsSavedWithoutItsCache(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		calls := 0
		stop := s.run("alpha", serveMachine(func(c *cachedSum, _ int) int { calls++; return c.add(100 * calls) }), shard.Rehearsals())
		acknowledged := s.send(6) // two of them after the rehearsal
		stop()

		s.run("alpha", serveMachine((*cachedSum).add))
		if got := s.send(1); got != acknowledged+1 {
			t.Errorf("the sum was %d, and is %d after adding 1", acknowledged, got)
		}
	})
}

func TestEarlySnapshotKeepsASharedPointer(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		own := serveMachine(func(pair *[2]*int, n int) int {
			if pair[0] == nil {
				pair[0] = new(int)
				pair[1] = pair[0]
			}
			*pair[0] += n
			return *pair[1]
		})

		for round := 1; round <= 2; round++ {
			stop := s.run("alpha", own)
			s.send(1)
			time.Sleep(time.Minute)
			if got := s.send(1); got != 2*round {
				t.Errorf("round %d: got %d", round, got)
			}
			stop()
		}
	})
}

func TestRehearsalsAreRare(t *testing.T) {
	const events = 300
	for name, c := range map[string]struct {
		options []shard.Option
		takes   time.Duration
		extra   int64
	}{
		"default": {nil, 0, 0},
		"on":      {[]shard.Option{shard.Rehearsals()}, 0, 4 + 16 + 63 + events%64},
		"off":     {[]shard.Option{shard.Rehearsals(), shard.NoRehearsals()}, 0, 0},
		"slow":    {[]shard.Option{shard.Rehearsals()}, 50 * time.Millisecond, 0},
	} {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			var calls atomic.Int64
			s.run("alpha", serveMachine(func(sum *int, n int) int {
				calls.Add(1)
				time.Sleep(c.takes)
				*sum += n
				return *sum
			}), c.options...)

			s.send(events)
			time.Sleep(time.Minute)
			if extra := calls.Load() - events; extra != c.extra {
				t.Errorf("%s: %d further calls, want %d", name, extra, c.extra)
			}
			s.wantWarnings()
		})
	}
}

// TestShardsShareTheirRehearsals: many journals are past their first events, and fall idle together.
func TestShardsShareTheirRehearsals(t *testing.T) {
	const shards, events = 16, 65
	withService(t, 1, shards, func(t *testing.T, s *service) {
		var calls atomic.Int64
		s.run("alpha", serveMachine(func(text *string, n int) int {
			if n == 0 {
				*text = strings.Repeat("x", 64<<10)
			}
			calls.Add(1)
			return n
		}), shard.Rehearsals())
		for i := range shards * events {
			if _, err := shard.Do[int](t.Context(), s.set("alpha").At(i%shards), "", i/shards); err != nil {
				t.Fatal(err)
			}
		}

		calls.Store(0)
		time.Sleep(time.Minute)
		if n := calls.Load(); n == 0 || n > shards/2 { // each has one event after its snapshot
			t.Errorf("%d of %d shards have rehearsed", n, shards)
		}
	})
}

// slowSum takes half a minute to encode.
type slowSum int

func (s *slowSum) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, (*int)(s)) }

func (s *slowSum) MarshalJSON() ([]byte, error) {
	time.Sleep(30 * time.Second)
	return json.Marshal(int(*s))
}

func TestSlowSnapshotDoesNotHoldUpADrain(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		own := serveMachine(func(sum *slowSum, n int) int { *sum += slowSum(n); return int(*sum) })
		for want := 1; want <= 2; want++ {
			stop := s.run("alpha", own, shard.DrainTimeout(time.Second))
			got, began := s.send(1), time.Now()
			if err := stop(); err != nil || got != want || time.Since(began) > time.Second {
				t.Errorf("the sum is %d, and the drain took %v: %v", got, time.Since(began), err)
			}
		}
		s.wantWarnings("too slow for a drain")
	})
}

// draw is a function that depends on chance. The event 0 returns the last draw, and -1 panics.
func draw(last *int, event int) int {
	if event < 0 {
		panic("unknown event")
	}
	if event > 0 {
		*last = 1e8 + rand.IntN(1e8)
	}
	return *last
}

func TestStopRightAfterEventsRevealsMistake(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		stop := s.run("alpha", serveMachine(draw))
		s.send(1)
		stop()
		s.wantMistakes("a replay differs")
	})
}

// After a panic, the owner has to build its state again by a replay.
func TestPanicRevealsMistake(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.run("alpha", serveMachine(draw))
		s.send(1)
		_, err := shard.Do[int](t.Context(), s.set("alpha"), "", -1)
		wantNotDone(t, err, shard.ErrInvalid, "unknown event")
		time.Sleep(time.Second)
		s.wantWarnings("a replay differs from what was acknowledged for event 1;")
	})
}

func TestFullQuotaReplaysNothing(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		m, err := shard.OpenMachine(t.Context(), s.hold("alpha"), draw)
		var drawn int
		for i := 0; i < 3 && err == nil; i++ {
			drawn, err = m.Do(t.Context(), 1)
		}
		if err != nil {
			t.Fatal(err)
		}

		if err := s.put(2000); err != nil { // the quota has a minimum
			t.Fatal(err)
		}
		s.leaveRoom(0)
		if got, err := m.Do(t.Context(), 0); got != drawn || err != nil {
			t.Errorf("%d was acknowledged, and the state has %d; error %v", drawn, got, err)
		}
	})
}
