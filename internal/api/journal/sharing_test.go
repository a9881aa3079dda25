package journal

import (
	"reflect"
	"testing"
	"time"
)

func TestFindShared(t *testing.T) {
	type item struct{ N int }
	type state struct {
		Items, More []item
		A, B        *item
		M, N        map[string]int `json:",omitempty"`
		Maps        map[int]map[string]int
		From, To    *time.Time
		X, Y        *struct{}
		Cache       func() `json:"-"`
	}
	items, m, now := []item{{1}}, map[string]int{"a": 1}, time.Now()

	for _, c := range []struct {
		state state
		want  string
	}{
		{state{Items: []item{}, More: []item{}, A: &item{}, B: &item{}, M: m, From: &now, X: &struct{}{}, Y: &struct{}{}}, ""},
		{state{A: &items[0], B: &items[0]}, "state.B"},
		{state{Items: items, A: &items[0]}, "state.A"},
		{state{M: m, N: m}, "state.N"},
		{state{M: m, Maps: map[int]map[string]int{7: m}}, `state.Maps["7"]`},
		{state{Items: items, More: items}, ""},
		{state{From: &now, To: &now}, ""},
		{state{Cache: func() {}}, ""},
	} {
		if e, err := encodeState(&c.state, shapeOf(reflect.TypeFor[state]()), true); e.shared != c.want || err != nil {
			t.Errorf("got %q and %v, want %q", e.shared, err, c.want)
		}
	}
}
