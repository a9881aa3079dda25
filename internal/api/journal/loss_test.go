package journal

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestLossOf(t *testing.T) {
	type item struct{ N int }
	type cached struct {
		N int `json:"-"`
	}
	type state struct {
		Items, More []item
		A, B        *item
		M, N        map[string]int `json:",omitempty"`
		Nested      map[int][1]cached
		Maps        map[int]map[string]int
		From, To    *time.Time
		X, Y        *struct{}
		Cache       func() `json:"-"`
	}
	items, m, now := []item{{1}}, map[string]int{"a": 1}, time.Now()

	for _, c := range []struct {
		state  state
		want   string
		severe bool
	}{
		{state{Items: []item{}, More: []item{}, A: &item{}, B: &item{}, M: m, From: &now, X: &struct{}{}, Y: &struct{}{}}, "", false},
		{state{A: &items[0], B: &items[0]}, "state.B is a shared pointer", true},
		{state{Items: items, A: &items[0]}, "state.A is a shared pointer", true},
		{state{M: m, N: m}, "state.N is a shared map", true},
		{state{Items: items, More: items}, "state.More is a shared slice", false},
		{state{From: &now, To: &now}, "state.To is a shared pointer", false},
		{state{M: map[string]int{}}, "state.M is nil after a snapshot", false},
		{state{Nested: map[int][1]cached{7: {{1}}}}, `state.Nested["7"][0].N is zero after a snapshot`, false},
		{state{M: m, Maps: map[int]map[string]int{7: m}}, `state.Maps["7"] is a shared map`, true},
		{state{Cache: func() {}}, "state.Cache is zero after a snapshot", false},
	} {
		_, decoded, err := encode(&c.state)
		got := lossOf(&c.state, &decoded, shapeOf(reflect.TypeFor[state]()))
		if text, _, _ := strings.Cut(got.text, ","); text != c.want || got.severe != c.severe || err != nil {
			t.Errorf("want %q: got %+v, %v", c.want, got, err)
		}
	}
}
