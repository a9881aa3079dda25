package journal

import (
	"context"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/lossless"
)

type (
	// viewed has each kind of value that a view updates in parts, and some that it decodes whole.
	viewed struct {
		Count int64 `json:"<count>,omitempty,string"`
		viewedBase
		ByName  map[string]*viewed `json:",omitempty"`
		ByID    map[int]viewedItem `json:"ids,omitzero"`
		ByAddr  *map[netip.Addr][]string
		Queue   []viewedItem
		Rows    [][]int
		Pair    [2][]string
		Bytes   []byte
		Raw     json.RawMessage `json:",omitempty"`
		Boxed   struct{ *ViewedExtra }
		Largest *big.Int
	}
	viewedBase  struct{ Tags []string }
	ViewedExtra struct{ Notes []string }
	viewedItem  struct {
		At    time.Time `json:",omitzero"`
		Words []string
	}
)

// changeAtRandom changes a part of v. It mostly adds, so that containers become large.
func changeAtRandom(r *rand.Rand, v reflect.Value, depth int) {
	switch p := v.Addr().Interface().(type) {
	case *time.Time:
		*p = time.Unix(r.Int64N(1e9), 0).UTC()
		return
	case *netip.Addr:
		*p = netip.AddrFrom4([4]byte{10, 0, 0, byte(r.IntN(20))})
		return
	case *big.Int:
		p.Lsh(big.NewInt(1), uint(r.IntN(1200)))
		return
	case *json.RawMessage:
		*p = fmt.Appendf(nil, `{"a":[%s%d]}`, strings.Repeat("1,", r.IntN(200)), r.IntN(9))
		return
	case *[]byte:
		*p = append(*p, make([]byte, r.IntN(90))...)
		return
	}
	if depth > 8 || depth > 0 && r.IntN(60) == 0 {
		v.SetZero()
		return
	}

	fresh := func(t reflect.Type) reflect.Value {
		part := reflect.New(t).Elem()
		changeAtRandom(r, part, depth+1)
		return part
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(strings.Repeat([]string{"a", `","`, `}],\`, "é<", "some more words"}[r.IntN(5)], r.IntN(12)))
	case reflect.Int, reflect.Int64:
		v.SetInt(r.Int64N(12))
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		changeAtRandom(r, v.Elem(), depth+1)
	case reflect.Struct:
		fields := slices.DeleteFunc(reflect.VisibleFields(v.Type()), func(f reflect.StructField) bool { return !f.IsExported() })
		if field, err := v.FieldByIndexErr(fields[r.IntN(len(fields))].Index); err == nil {
			changeAtRandom(r, field, depth+1)
		}
	case reflect.Array:
		changeAtRandom(r, v.Index(r.IntN(v.Len())), depth+1)
	case reflect.Map:
		if v.IsNil() || r.IntN(60) == 0 {
			v.Set(reflect.MakeMap(v.Type()))
			return
		}
		key, value := fresh(v.Type().Key()), reflect.New(v.Type().Elem()).Elem()
		if known := v.MapIndex(key); known.IsValid() {
			value.Set(known)
		}
		for range 1 + r.IntN(6) {
			changeAtRandom(r, value, depth+1)
		}
		if r.IntN(6) == 0 {
			value = reflect.Value{}
		}
		v.SetMapIndex(key, value)
	case reflect.Slice:
		i, all := r.IntN(v.Len()+1), reflect.MakeSlice(v.Type(), 0, 0)
		switch what := r.IntN(8); {
		case i < v.Len() && what < 3:
			changeAtRandom(r, v.Index(i), depth+1)
		case i < v.Len() && what == 3:
			v.Set(reflect.AppendSlice(reflect.AppendSlice(all, v.Slice(0, i)), v.Slice(i+1, v.Len())))
		case i < v.Len() && what == 4:
			reflect.Swapper(v.Interface())(0, i)
		default:
			all = reflect.Append(reflect.AppendSlice(all, v.Slice(0, i)), fresh(v.Type().Elem()))
			v.Set(reflect.AppendSlice(all, v.Slice(i, v.Len())))
		}
	}
}

func publishState[State any](t testing.TB, v *view[State], state *State) []byte {
	e, err := lossless.EncodeState(state)
	if err != nil || len(e.Losses) > 0 {
		t.Fatal(err, e.Losses)
	}
	v.publish(e.Data, false)
	return e.Data
}

func testViewFollows[State any](t *testing.T) {
	for seed := range uint64(4) {
		r, v, state := rand.New(rand.NewPCG(seed, 1)), newView[State](), new(State)
		for step := range 150 {
			for range 1 + r.IntN(6) {
				changeAtRandom(r, reflect.ValueOf(state).Elem(), 0)
			}
			text := publishState(t, v, state)
			if r.IntN(4) == 0 { // nothing reads this version
				continue
			}

			want, err := decodeState[State](text)
			equal := false
			if !v.read(t.Context(), func(got *State) { equal = reflect.DeepEqual(got, want) }) || !equal {
				got, _ := json.Marshal(v.state)
				t.Fatalf("seed %d, step %d: %v\ngot  %s\nwant %s", seed, step, err, got, text)
			}
		}
	}
}

// TestViewFollowsRandomChanges wants the view to have what a load would decode.
func TestViewFollowsRandomChanges(t *testing.T) {
	t.Run("struct", testViewFollows[viewed])
	t.Run("map", testViewFollows[map[int]viewedItem])
	t.Run("nested maps", testViewFollows[map[int]map[int]*[]string])
	t.Run("slice", testViewFollows[[]*viewedItem])
	t.Run("numbers", testViewFollows[[]int])
	t.Run("string", testViewFollows[string])
}

// TestViewDecodesOnlyChanges recognizes the entries that were decoded again by their addresses.
func TestViewDecodesOnlyChanges(t *testing.T) {
	type state struct {
		Count int `json:",omitempty"`
		Items map[string]*string
		Queue []*string
	}
	addresses := func(v *view[state]) map[*string]bool {
		all := make(map[*string]bool)
		v.read(t.Context(), func(s *state) {
			for _, p := range s.Items {
				all[p] = true
			}
			for _, p := range s.Queue {
				all[p] = true
			}
		})
		return all
	}

	r, v, s := rand.New(rand.NewPCG(1, 1)), newView[state](), state{Items: map[string]*string{}}
	word := func() *string { return new(fmt.Sprintf("%040d", r.Int64())) }
	for i := range 500 {
		s.Items[fmt.Sprint(i)], s.Queue = word(), append(s.Queue, word())
	}
	publishState(t, v, &s)

	for step, before := 0, addresses(v); step < 50; step++ {
		s.Count, s.Items[fmt.Sprint(r.IntN(600))], s.Queue = step%2, word(), append(s.Queue[1:], word())
		delete(s.Items, fmt.Sprint(r.IntN(600)))
		publishState(t, v, &s)

		after, decoded := addresses(v), 0
		for p := range after {
			if !before[p] {
				decoded++
			}
		}
		if before = after; decoded < 1 || decoded > 8 {
			t.Fatalf("step %d: %d entries were decoded", step, decoded)
		}
	}
}

func TestViewAfterForeignText(t *testing.T) {
	v, words := newView[viewedItem](), slices.Repeat([]string{"word"}, 100)
	list, _ := json.Marshal(words)
	want := func(n int) {
		t.Helper()
		got := 0
		if v.read(t.Context(), func(s *viewedItem) { got = len(s.Words) }); got != n {
			t.Fatalf("got %d words, want %d", got, n)
		}
	}

	v.publish(fmt.Appendf(nil, `{ "words": [], "WORDS" : %s }`, list), true)
	want(100)
	publishState(t, v, &viewedItem{Words: words[1:]})
	want(99)
}

func TestStatesWithoutView(t *testing.T) {
	type cached struct {
		Cache map[string]int `json:"-"`
	}
	if newView[map[string][]*cached]() != nil || newView[struct{ cached }]() != nil {
		t.Error("a state with a hidden field has a view")
	}
	if newView[[]netip.Prefix]() != nil || newView[map[time.Time]int]() != nil {
		t.Error("a state with its own decoder has a view")
	}
}

func TestReaderOfViewGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, slow := newView[int](), make(chan struct{})
		publishState(t, v, new(1))
		go v.read(t.Context(), func(*int) { <-slow })
		synctest.Wait()

		publishState(t, v, new(2))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if v.read(ctx, func(*int) {}) {
			t.Error("the copy has changed while a reader used it")
		}

		close(slow)
		got := 0
		if v.read(t.Context(), func(n *int) { got = *n }); got != 2 {
			t.Errorf("got %d, want 2", got)
		}
	})
}
