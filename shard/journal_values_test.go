package shard_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/drawn"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// padded is a state that is too large for its owner to reload it after each write.
type padded[T any] struct {
	Padding string
	Value   T
}

// openPadded opens a machine whose events are the indexes of changes, and sends enough events without
// a change to pass an owner's first reloads.
func openPadded[T any](h *heldShard, changes ...func(*T)) *shard.Machine[padded[T], int, bool] {
	m := mustOpen(h, func(p *padded[T], i int) bool {
		if p.Padding = strings.Repeat("x", 5000); i >= 0 {
			changes[i](&p.Value)
		}
		return true
	})
	for range 10 {
		mustDo(h.t, m, -1)
	}
	return m
}

// testSecondChangeIsRefused also wants the shard to go on, and the next owner to have the first change.
func testSecondChangeIsRefused[T any](t *testing.T, want string, first, second func(*T)) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		held := s.hold("alpha")
		m := openPadded(held, first, second)
		mustDo(t, m, 0)

		_, err := m.Do(t.Context(), 1)
		wantNotDone(t, err, shard.ErrInvalid, want)
		mustDo(t, m, -1)

		var value T
		first(&value)
		held.crash()
		openPadded[T](s.hold("alpha")).Read(func(p *padded[T]) {
			got, _ := drawn.Describe(&p.Value)
			if want, _ := drawn.Describe(&value); got != want {
				t.Errorf("the next owner has %s, want %s", got, want)
			}
		})
	})
}

func TestEventThatJSONWouldChangeIsRefused(t *testing.T) {
	t.Run("times as keys", func(t *testing.T) {
		visit := func(visits *map[time.Time]int) {
			if *visits == nil {
				*visits = make(map[time.Time]int)
			}
			(*visits)[time.Date(2020, 1, 1, 0, 0, 0, 0, time.FixedZone("CET", 3600))]++
		}
		testSecondChangeIsRefused(t, `state.Value["2020-01-01T00:00:00+01:00"] is the JSON name of 2 different keys`, visit, visit)
	})

	t.Run("shared pointer", func(t *testing.T) {
		type account struct{ Balance int }
		type bank struct{ ByNumber, ByCard map[string]*account }
		testSecondChangeIsRefused(t, `state.Value.ByCard["card"] is a shared pointer`,
			func(b *bank) { b.ByNumber = map[string]*account{"7": {100}} },
			func(b *bank) { b.ByCard = map[string]*account{"card": b.ByNumber["7"]} })
	})

	t.Run("methods of v2", func(t *testing.T) {
		type shelf struct {
			Price drawn.Money
			Stock drawn.Stock
		}
		testSecondChangeIsRefused(t, "a stock cannot be negative",
			func(s *shelf) { _ = json.Unmarshal([]byte(`{"Price": 250, "Stock": 1}`), s) },
			func(s *shelf) { s.Stock = -1 })
	})
}

// Counters can be omitted as a whole.
type Counters struct {
	Open int `json:",omitempty"`
}

func TestEmbeddedPointerStays(t *testing.T) {
	type state struct{ *Counters }

	withService(t, 1, 1, func(t *testing.T, s *service) {
		held := s.hold("alpha")
		mustDo(t, openPadded(held, func(s *state) { s.Counters = new(Counters) }), 0)

		held.crash()
		mustDo(t, openPadded(s.hold("alpha"), func(s *state) { s.Open++ }), 0)
	})
}

func TestResultThatJSONWouldChangeIsDone(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		m := mustOpen(s.hold("alpha"), func(events *int, _ int) string { *events++; return "\xff" })
		err := errors.Join(shard.HandleRead(m, "text", func(*int, int) string { return "\xff" }), m.Serve(nil))
		if err != nil {
			t.Fatal(err)
		}

		_, err = shard.Do[string](t.Context(), s.set("alpha"), "", 1)
		if !errors.Is(err, shard.ErrNoResult) || kith.OutcomeOf(err) != kith.Done || !strings.Contains(err.Error(), "result is not valid UTF-8") {
			t.Errorf("got %v", err)
		}
		m.Read(func(events *int) {
			if *events != 1 {
				t.Errorf("%d events have taken effect", *events)
			}
		})

		_, err = shard.Read[string](t.Context(), s.set("alpha"), "", "text", 0)
		wantNotDone(t, err, shard.ErrInvalid, "reply is not valid UTF-8")
	})
}

// storeSnapshot writes a journal as an earlier release may have left it.
func (s *service) storeSnapshot(text string) {
	sum := crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli))
	s.commit(kv.OpSet(firstJournal+"head", fmt.Appendf(nil, "format=1 generation=0000000001 bytes=%010d crc32c=%08x", len(text), sum)))
	s.commit(kv.OpSet(firstJournal+"0000000001/snapshot/0000000000", []byte(text)))
}

func TestEventIsRefusedOnlyForALossThatItAdds(t *testing.T) {
	type state struct {
		Visits map[time.Time]int
		Raw    json.RawMessage
	}
	day := time.Date(2020, 1, 1, 0, 0, 0, 0, time.FixedZone("IST", 19800))

	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.storeSnapshot(`{"Value":{"Visits":{"2020-01-01T00:00:00+05:30":1,"2020-01-01T00:00:00+05:30":2},"Raw":{"a":"\ud800","a":1}}}`)
		m := openPadded(s.hold("alpha"), func(s *state) { s.Visits[day]++ })

		_, err := m.Do(t.Context(), 0)
		wantNotDone(t, err, shard.ErrInvalid, "3 different keys")
		m.Read(func(p *padded[state]) {
			if len(p.Value.Visits) != 2 {
				t.Errorf("got %v", p.Value.Visits)
			}
		})
	})
}

// Events that are stored cannot be refused, so their state is saved with copies.
func TestStoredEventsThatShareAPointerLoad(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.storeEvents("2")
		m := mustOpen(s.hold("alpha"), func(all *[]*int, copies int) int {
			for shared := new(1); copies > 0; copies-- {
				*all = append(*all, shared)
			}
			return len(*all)
		})

		if got := mustDo(t, m, 1); got != 3 {
			t.Errorf("the state has %d elements, want 3", got)
		}
	})
}

// TestDrawnValuesComeBackEqual has one type for each depth of the check. Package lossless draws types
// too, which a type parameter cannot take.
func TestDrawnValuesComeBackEqual(t *testing.T) {
	type plain struct {
		Text  string
		Ratio float64 `json:",omitzero"`
		ByKey map[string][]byte
	}
	type inspected struct {
		*Counters
		Times []*time.Time `json:",omitempty"`
		Lists map[int]*[]string
		A, B  map[string]int `json:",omitempty"`
		Sum   big.Int
	}
	type decoded struct {
		Days  map[time.Time]drawn.Money
		Names map[drawn.Folded]drawn.Label `json:",omitempty"`
		Stock *drawn.Stock                 `json:",omitzero"`
		Price drawn.Rounded
		Users map[int]drawn.User
	}

	t.Run("plain", testDrawnValues[plain])
	t.Run("inspected", testDrawnValues[inspected])
	t.Run("decoded", testDrawnValues[decoded])
}

// testDrawnValues writes values to keys and to a journal. Each is refused, or the next owner has it
// after a crash.
func testDrawnValues[T any](t *testing.T) {
	const seeds = 60
	draw := func(seed int) (value T) {
		drawn.New(uint64(seed)).Fill(&value)
		return value
	}
	apply := func(all *map[int]*T, seed int) bool {
		(*all)[seed] = new(draw(seed))
		return true
	}

	withService(t, 3, 1, func(t *testing.T, s *service) {
		m, keys := mustOpen(s.hold("bravo"), apply), kv.Typed[T](s.Node("bravo").KV(), "", nil)
		var keyErrs, eventErrs [seeds]error
		for seed := range seeds {
			_, keyErrs[seed] = keys.Set(t.Context(), fmt.Sprint(seed), draw(seed))
			_, eventErrs[seed] = m.Do(t.Context(), seed)
		}

		s.Kill("bravo")
		m, keys = mustOpen(s.hold("alpha"), apply), kv.Typed[T](s.Node("charlie").KV(), "", nil)

		refused := 0
		check := func(seed int, err error, found bool, value *T) {
			if err != nil {
				if refused++; found || !errors.Is(err, kv.ErrInvalid) || kith.OutcomeOf(err) != kith.NotDone {
					t.Errorf("seed %d: found %t after %v", seed, found, err)
				}
				return
			}
			if !found {
				t.Fatalf("seed %d is lost", seed)
			}

			got, _ := drawn.Describe(value)
			if want, _ := drawn.Describe(new(draw(seed))); got != want {
				t.Errorf("seed %d:\n got %s\nwant %s", seed, got, want)
			}
		}
		for seed := range seeds {
			item, err := keys.Get(t.Context(), fmt.Sprint(seed))
			check(seed, keyErrs[seed], err == nil, &item.Value)
			m.Read(func(all *map[int]*T) { check(seed, eventErrs[seed], (*all)[seed] != nil, (*all)[seed]) })
		}

		if refused == 0 || refused > seeds*3/2 {
			t.Errorf("%d of %d writes were refused", refused, 2*seeds)
		}
	})
}
