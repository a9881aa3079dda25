package lossless_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/testutil/drawn"
)

type (
	base struct{ ID int }
	tree struct{ Children []tree }
	ring struct{ Next *ring }

	// Secret has only unexported data.
	Secret struct{ text string }
	// Extra can be omitted as a whole.
	Extra struct {
		N int `json:",omitempty"`
	}

	// forgetful encodes a field that it does not decode.
	forgetful struct{ n int }
	// level has no decoder.
	level int
	// salted encodes differently each time.
	salted struct{ text string }
	// set encodes in any order, and has a cache.
	set struct {
		has   map[string]bool
		cache string
	}
	// textName encodes as text, also as the key of a map.
	textName struct{ text string }
	// bytesName is bytes that JSON gets as text.
	bytesName []byte
	// zone refers to memory that nothing changes.
	zone struct{ In *time.Location }
	// negative counts as zero, although it is not.
	negative int
	// relinked restores a shared pointer when it is decoded.
	relinked struct{ First, Last *int }
)

func (f forgetful) MarshalJSON() ([]byte, error) { return json.Marshal(f.n) }
func (*forgetful) UnmarshalJSON([]byte) error    { return nil }

func (l level) MarshalText() ([]byte, error) { return fmt.Append(nil, "level ", int(l)), nil }

func (s salted) MarshalText() ([]byte, error) { return fmt.Append(nil, rand.Int(), ":", s.text), nil }
func (s *salted) UnmarshalText(text []byte) error {
	_, s.text, _ = strings.Cut(string(text), ":")
	return nil
}

func (s set) MarshalJSON() ([]byte, error) {
	var all []string
	for name := range s.has {
		all = append(all, name)
	}
	return json.Marshal(all)
}

func (s *set) UnmarshalJSON(data []byte) error {
	var all []string
	err := json.Unmarshal(data, &all)
	*s = newSet(all...)
	return err
}

func newSet(names ...string) set {
	s := set{has: make(map[string]bool)}
	for _, name := range names {
		s.has[name] = true
	}
	return s
}

func (n textName) MarshalText() ([]byte, error)     { return []byte(n.text), nil }
func (n *textName) UnmarshalText(text []byte) error { n.text = string(text); return nil }

func (n bytesName) MarshalText() ([]byte, error)     { return n, nil }
func (n *bytesName) UnmarshalText(text []byte) error { *n = bytesName(string(text)); return nil }

func (z zone) MarshalText() ([]byte, error) { return []byte(z.In.String()), nil }
func (z *zone) UnmarshalText(text []byte) error {
	z.In = time.FixedZone(string(text), 3600)
	return nil
}

func (n negative) IsZero() bool { return n <= 0 }

func (r *relinked) UnmarshalJSON(data []byte) error {
	type plain relinked
	err := json.Unmarshal(data, (*plain)(r))
	r.Last = r.First
	return err
}

// encoded returns the JSON of a value, or the text of its error.
func encoded[T any](rule lossless.Rule, value T) string {
	e, err := lossless.Encode(rule, "v", &value)
	if err != nil {
		return err.Error()
	}
	return string(e.Data)
}

func stored[T any](value T) string { return encoded(0, value) }

// state is encoded for the state of a journal.
func state[T any](value T) string {
	e, err := lossless.EncodeState(&value)
	if err == nil && len(e.Losses) > 0 {
		err = e.Losses[0]
	}
	if err != nil {
		return err.Error()
	}
	return string(e.Data)
}

// wantPrefixes checks pairs of a result and the text with which it must begin.
func wantPrefixes(t *testing.T, pairs [][2]string) {
	t.Helper()
	for i, pair := range pairs {
		if !strings.HasPrefix(pair[0], pair[1]) {
			t.Errorf("row %d:\n got %.300s\nwant %s", i, pair[0], pair[1])
		}
	}
}

func TestRefusedValues(t *testing.T) {
	noon, cycle := time.Date(2020, 1, 1, 12, 0, 0, 0, time.UTC), new(ring)
	cycle.Next = cycle

	wantPrefixes(t, [][2]string{
		{stored(struct{ A []Secret }{[]Secret{{}, {"x"}}}), "v.A[1] has only unexported fields"},
		{stored(struct {
			Secret
			N int
		}{Secret{"x"}, 1}), "v.Secret has only unexported fields"},
		{stored(url.URL{User: url.User("ann")}), "v.User has only unexported fields"},
		{stored(map[string]any{"e": errors.New("x")}), `v["e"] has only unexported fields`},
		{stored(struct {
			base
			ID string
		}{base{1}, "a"}), "v.base.ID has the same name"},
		{stored(struct{ *base }{&base{1}}), "v.base cannot be decoded"},
		{stored(struct {
			time.Time
			N int
		}{noon, 1}), "v.N comes back different"},

		{stored(map[string][]float64{"a": {1, math.NaN()}}), `v["a"][1] cannot be encoded: json: unsupported value: NaN`},
		{stored(struct{ C chan int }{}), "v.C cannot be encoded"},
		{stored(cycle), "v.Next.Next"},
		{stored([]time.Time{noon.In(time.FixedZone("", 3208))}), "v[0] has an offset from UTC with seconds"},
		{stored([]time.Time{noon.In(time.FixedZone("", -3208))}), "v[0] has an offset from UTC with seconds"},
		{stored(map[time.Time]int{noon: 1, noon.In(time.FixedZone("", 0)): 2}), `v["2020-01-01T12:00:00Z"] is the JSON name of 2 different keys`},
		{stored(new(new(*int))), "v is a pointer that comes back as nil"},
		{stored(struct {
			N negative `json:",omitzero"`
		}{-1}), "v.N comes back different"},

		{stored([]any{1, int64(1<<53 + 1)}), "v[1] is in an interface"},
		{stored[any](struct{ Nanos int64 }{1799528222123457000}), "v.Nanos is in an interface"},
		{stored([]any{new(big.Int).SetUint64(1<<63 + 1)}), "v[0] is in an interface"},
		{stored([]any{json.RawMessage("9007199254740993")}), "v[0] is an interface whose JSON comes back different"},
		{stored(struct{ S fmt.Stringer }{time.Second}), "v.S cannot be decoded"},

		{stored(forgetful{7}), "v comes back different"},
		{stored([]drawn.User{{Name: "ann", Password: "x"}}), "v[0].Password comes back different"},
		{stored(struct{ S drawn.Stock }{-1}), "v cannot be decoded from its JSON: a stock cannot be negative"},
		{stored(struct{ L level }{1}), "v.L cannot be decoded"},
	})
}

func TestAcceptedValues(t *testing.T) {
	type locked struct {
		sync.Mutex
		N, cache int
		Hidden   func() `json:"-"`
	}
	held, names := &locked{N: 1, cache: 2, Hidden: func() {}}, newSet("a", "b", "c", "d", "e")
	held.Lock()
	names.cache = "\xff"

	wantPrefixes(t, [][2]string{
		{stored(held), `{"N":1}`},
		{stored(Secret{}), `{}`},
		{stored(struct{ *base }{}), `{}`},
		{stored(map[string]any{"a": base{1}, "b": int64(1 << 60), "c": []string{}, "d": level(1)}), `{"a":{"ID":1},"b":1152921504606846976,"c":[],"d":"level 1"}`},
		{stored(json.RawMessage("{\"a\": 1, \"a\": \"\xff\"}")), "{\"a\":1,\"a\":\"\xff\"}"},
		{stored(struct {
			IP    net.IP
			N     json.Number
			R     *big.Rat
			Match *regexp.Regexp
			Other forgetful
		}{IP: net.IP{192, 0, 2, 1}, R: big.NewRat(4, 2), Match: regexp.MustCompile("a+")}), `{"IP":"192.0.2.1","N":0,"R":"2","Match":"a+","Other":0}`},
		{stored([]set{names, {}}), `[["`},
		{stored(salted{"x"}), `"`},
		{stored(time.Now()), `"2`},

		// The methods of a pointer apply only where they are needed.
		{stored(drawn.User{Name: "ann", Password: "x"}), `{"Name":"ann","Password":"x"}`},
		{stored(map[string]big.Int{"a": *big.NewInt(5)}), `{"a":5}`},
		{stored([]any{*big.NewInt(5)}), `[5]`},
		{stored(struct {
			Balance big.Int
			User    drawn.User
		}{*big.NewInt(5), drawn.User{Password: "x"}}), `{"Balance":5,"User":{"Name":"","Password":"x"}}`},

		// A pointer does not become nil.
		{stored(struct{ *Extra }{new(Extra)}), `{"N":null}`},
		{stored(struct{ *Extra }{&Extra{1}}), `{"N":1}`},
		{stored([]*[]int{nil, new([]int)}), `[null,[]]`},
		{encoded(lossless.ByPointer, []int(nil)), `null`},

		// The receiver of a call may decode what the sender's type cannot.
		{encoded(lossless.Sent, struct{ L level }{1}), `{"L":"level 1"}`},
		{encoded(lossless.Sent, struct {
			L level
			S Secret
		}{1, Secret{"x"}}), "v.S has only unexported fields"},
	})
}

func TestTextThatIsNotUTF8(t *testing.T) {
	type value struct {
		Text   string
		Quoted string `json:",string"`
		Deep   map[int][]*[1]string
		Keys   map[string]int
		Names  map[textName]int
		Name   textName
		Bytes  bytesName
		Set    set
		Any    any
		Binary []byte
		Hidden string `json:"-"`
	}

	for text, valid := range map[string]bool{"M\xfcller": false, "\ufffd\xff": false, "M\ufffdller": true, `\ufffd`: true} {
		for path, v := range map[string]value{
			"v.Text":            {Text: text},
			"v.Quoted":          {Quoted: text},
			`v.Deep["1"][1][0]`: {Deep: map[int][]*[1]string{1: {nil, {text}}}},
			"v.Keys[":           {Keys: map[string]int{text: 1, "M\ufffdller": 1}},
			"v.Names[":          {Names: map[textName]int{{text}: 1}},
			"v.Name":            {Name: textName{text}},
			"v.Bytes":           {Bytes: bytesName(text)},
			"v.Set":             {Set: newSet(text)},
			"v.Any":             {Any: []string{text}},
		} {
			v.Binary, v.Hidden, v.Set.cache = []byte("\xff"), "\xff", "\xff" // these lose no text

			got := stored(v)
			if refused := strings.HasPrefix(got, path) && strings.Contains(got, "not valid UTF-8"); refused == valid || valid && got[0] != '{' {
				t.Errorf("%q as %s: %s", text, path, got)
			}
		}
	}
}

// The encoder writes one level more than the decoder reads.
func TestDepth(t *testing.T) {
	deep := []tree{{Children: []tree{}}}
	for range 4999 {
		deep = []tree{{Children: deep}}
	}
	raw := json.RawMessage(strings.Repeat("[", 9999) + strings.Repeat("]", 9999))

	for _, got := range []string{state(deep), state([][]json.RawMessage{{raw}})} {
		if !strings.Contains(got, "depth") {
			t.Errorf("got %.200s", got)
		}
	}
}

func TestSharing(t *testing.T) {
	type item struct{ N int }
	type value struct {
		Items, More []item                 `json:",omitzero"`
		A, B        *item                  `json:",omitzero"`
		M, N        map[string]int         `json:",omitzero"`
		Maps        map[int]map[string]int `json:",omitzero"`
		Sums        []*big.Int             `json:",omitzero"`
		X, Y        *struct{}              `json:",omitzero"`
		Cache       *item                  `json:"-"`
	}
	items, m, sum, n := []item{{1}}, map[string]int{"a": 1}, big.NewInt(1), new(1)
	names, east := newSet("a"), time.FixedZone("east", 3600)

	wantPrefixes(t, [][2]string{
		{state(value{A: &items[0], B: &items[0]}), "state.B is a shared pointer or map"},
		{state(value{Items: items, A: &items[0]}), "state.A is a shared"},
		{state(value{M: m, N: m}), "state.N is a shared"},
		{state(value{M: m, Maps: map[int]map[string]int{7: m}}), `state.Maps["7"] is a shared`},
		{state(value{Sums: []*big.Int{sum, sum}}), "state.Sums[1] is a shared"},
		{state([]set{names, names}), "state[1] is a shared"},

		{state(value{Items: items, More: items, A: &item{}, B: &item{}, X: &struct{}{}, Y: &struct{}{}}), "{"},
		{state(value{A: &items[0], Cache: &items[0]}), "{"},
		{state([]zone{{east}, {east}}), `["east","east"]`},
		{state([]time.Time{time.Now().In(east), time.Now().In(east)}), "["},
		{state(relinked{n, n}), `{"First":1,"Last":1}`},
		{stored(value{A: &items[0], B: &items[0]}), "{"},
	})
}

func TestEmptyMapsOfAStateSurvive(t *testing.T) {
	type Tags struct {
		Empty map[string]int `json:"e,omitempty"`
		Nil   map[string]int `json:",omitempty"`
		Full  map[string]int `json:",omitempty"`
	}
	type value struct {
		*Tags
		Named  Tags `json:"named"`
		List   []*Tags
		Array  [1]Tags
		ByID   map[uint8]Tags
		ByAddr map[netip.Addr]map[string]Tags
		Only   struct {
			Odd map[int]int `json:"€,omitempty"`
		}
		Flat struct {
			Inner Tags `json:",embed"`
		}
	}
	tags := func() Tags { return Tags{Empty: map[string]int{}, Full: map[string]int{"a": 1}} }
	live := value{
		Tags:   new(tags()),
		Named:  tags(),
		List:   []*Tags{nil, new(tags())},
		Array:  [1]Tags{tags()},
		ByID:   map[uint8]Tags{7: tags()},
		ByAddr: map[netip.Addr]map[string]Tags{netip.IPv6Loopback(): {"<a>": tags()}},
	}
	live.Only.Odd, live.Flat.Inner = map[int]int{}, tags()

	var decoded value
	text := state(live)
	if err := lossless.DecodeKnown([]byte(text), &decoded); err != nil || !reflect.DeepEqual(decoded, live) {
		t.Errorf("got %s, error %v", text, err)
	}
}

// Decoding costs several times as much as encoding.
func TestUsualTypesAreNotDecoded(t *testing.T) {
	type order struct {
		*Extra
		Created time.Time
		From    netip.Addr
		Sum     big.Int
		Raw     json.RawMessage
		Notes   map[string]string `json:",omitempty"`
		Parts   []tree
	}
	orders := map[int]*order{1: {Extra: new(Extra), Created: time.Now(), Notes: map[string]string{}}, 2: {}}

	if e, err := lossless.EncodeState(&orders); err != nil || e.Decoded != nil {
		t.Errorf("decoded: %t, error %v", e.Decoded != nil, err)
	}
}

func TestCheckType(t *testing.T) {
	text := func(err error) string { return fmt.Sprint(err) }

	wantPrefixes(t, [][2]string{
		{text(lossless.CheckType[ring]("s")), "<nil>"},
		{text(lossless.CheckType[map[netip.Addr][]time.Time]("s")), "<nil>"},
		{text(lossless.CheckType[struct {
			base
			Sums  map[int]big.Int
			Users map[int]drawn.User
			Money drawn.Money
			Raw   json.RawMessage
			mu    *sync.Mutex `json:"-"`
		}]("s")), "<nil>"},

		{text(lossless.CheckType[map[string][]struct{ A struct{ B, c int } }]("s")), "s[][].A.c is not exported"},
		{text(lossless.CheckType[struct{ *base }]("s")), "s.base is not exported"},
		{text(lossless.CheckType[struct{ Secret }]("s")), "s.Secret.text is not exported"},
		{text(lossless.CheckType[[]level]("s")), "s[] (lossless_test.level) has a method for encoding"},
		{text(lossless.CheckType[struct {
			time.Time
			N int
		}]("s")), "s embeds time.Time"},
		{text(lossless.CheckType[map[string]any]("s")), "s[] is an interface"},
		{text(lossless.CheckType[map[base]int]("s")), "s has keys of type lossless_test.base"},
		{text(lossless.CheckType[struct{ C chan int }]("s")), "s.C has the type chan int"},
		{text(lossless.CheckType[struct {
			Base base `json:",embed"`
			ID   int
		}]("s")), "s.Base.ID has the same name"},
	})
}
