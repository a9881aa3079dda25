package journal

import (
	"net/netip"
	"reflect"
	"testing"
)

func TestEmptyMapsSurvive(t *testing.T) {
	type Tags struct {
		Empty map[string]int `json:"e,omitempty"`
		Nil   map[string]int `json:",omitempty"`
		Full  map[string]int `json:",omitempty"`
	}
	type state struct {
		*Tags
		Named  Tags `json:"named"`
		List   []*Tags
		Array  [1]Tags
		ByID   map[uint8]Tags
		ByAddr map[netip.Addr]map[string]Tags
		Large  uint64
		Only   struct {
			Odd map[int]int `json:"€,omitempty"`
		}
		Flat struct {
			Inner Tags `json:",embed"`
		}
	}
	tags := func() Tags { return Tags{Empty: map[string]int{}, Full: map[string]int{"a": 1}} }
	live := &state{
		Tags:   new(tags()),
		Named:  tags(),
		List:   []*Tags{nil, new(tags())},
		Array:  [1]Tags{tags()},
		ByID:   map[uint8]Tags{7: tags()},
		ByAddr: map[netip.Addr]map[string]Tags{netip.IPv6Loopback(): {"<a>": tags()}},
		Large:  1<<64 - 1,
	}
	live.Only.Odd, live.Flat.Inner = map[int]int{}, tags()

	if e, err := encodeState(live, shapeOf(reflect.TypeFor[state]()), true); err != nil || !reflect.DeepEqual(e.state, live) {
		t.Errorf("got %s, error %v", e.text, err)
	}
}
