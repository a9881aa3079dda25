package journal

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"
)

type (
	base struct{ ID int }
	tree struct{ Children []*tree }

	// forgetful encodes a field that it does not decode.
	forgetful struct{ n int }
)

func (f forgetful) MarshalJSON() ([]byte, error) { return json.Marshal(f.n) }
func (*forgetful) UnmarshalJSON([]byte) error    { return nil }

func TestTypesThatLoseData(t *testing.T) {
	for _, c := range []struct {
		value any
		want  string // "" for a good type
	}{
		{0, ""},
		{tree{}, ""},
		{map[netip.Addr][]time.Time{}, ""},
		{map[int]*big.Int{}, ""},
		{struct {
			base
			Sum big.Int
			Raw json.RawMessage
			mu  *sync.Mutex `json:"-"`
		}{}, ""},

		{struct{ n int }{}, "state.n is not exported"},
		{map[string][]struct{ A struct{ b int } }{}, "state[][].A.b is not exported"},
		{struct{ *base }{}, "state.base is not exported"},
		{struct {
			time.Time
			N int
		}{}, "state embeds time.Time"},
		{map[string]any{}, "state[] is an interface"},
		{map[string]big.Int{}, "in a map, use a pointer"},
		{map[base]int{}, "keys of type journal.base"},
		{struct{ C chan int }{}, "state.C has the type chan int"},
		{struct {
			base
			Key int `json:"ID"`
		}{}, "state.Key has the same name"},
		{struct {
			Base base `json:",embed"`
			ID   int
		}{}, "state.ID has the same name"},
		{reflect.Zero(reflect.StructOf([]reflect.StructField{
			{Name: "N", Type: reflect.TypeFor[int](), Tag: `json:"o'clock"`},
		})).Interface(), "state.N has a quote"},
	} {
		err := checkType("state", reflect.TypeOf(c.value))
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%T: got %v, want %q", c.value, err, c.want)
		}
	}
}

func TestValuesThatLoseData(t *testing.T) {
	for want, err := range map[string]error{
		"<nil>":              encodeError("\ufffd and \\ufffd are valid"),
		"not valid UTF-8":    encodeError(map[string]int{"\xff": 1}),
		"unsupported value":  encodeError(math.NaN()),
		"is different after": encodeError(forgetful{100}),
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func encodeError[T any](value T) error {
	_, _, err := encode(&value)
	return err
}

// TestStateTooDeepToDecode: encoding/json writes any depth, and reads only a limited one.
func TestStateTooDeepToDecode(t *testing.T) {
	state := new(tree)
	for range 6000 {
		state = &tree{Children: []*tree{state}}
	}
	if _, err := encodeState(state, shapeOf(reflect.TypeFor[tree]()), false); !strings.Contains(fmt.Sprint(err), "depth") {
		t.Errorf("got %v", err)
	}
}

func TestRawJSONTooDeepToDecode(t *testing.T) {
	type state = map[string][]json.RawMessage
	raw := json.RawMessage(strings.Repeat("[", 9999) + strings.Repeat("]", 9999))
	if _, err := encodeState(&state{"a": {raw}}, shapeOf(reflect.TypeFor[state]()), false); !strings.Contains(fmt.Sprint(err), "depth") {
		t.Errorf("got %v", err)
	}
}

// TestStateThatOmitsMoreAfterDecoding: that loses nothing, unlike a decoder that forgets a value.
func TestStateThatOmitsMoreAfterDecoding(t *testing.T) {
	type cart struct {
		Items []string `json:",omitempty"`
		Since time.Time
		Cache int `json:"-"`
	}
	type state struct {
		Emptied, Cached cart   `json:",omitzero"`
		List            *[]int `json:",omitempty"`
		Own             forgetful
	}

	for _, n := range []int{0, 7, 100} {
		live := &state{cart{Items: []string{}}, cart{Cache: 1}, new([]int), forgetful{n}}
		if _, err := encodeState(live, shapeOf(reflect.TypeFor[state]()), true); (err != nil) != (n != 0) {
			t.Errorf("with %d: %v", n, err)
		}
	}
}
