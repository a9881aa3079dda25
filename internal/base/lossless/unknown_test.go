package lossless_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/base/lossless"
)

type (
	line struct {
		Item  string
		Parts []line `json:",omitempty"`
	}
	basket struct {
		*Extra
		Owner *line          `json:",omitempty"`
		Gift  Extra          `json:",omitzero"`
		ByID  map[int]line   `json:",omitempty"`
		Lines []line         `json:",omitempty"`
		Own   *relinked      `json:",omitempty"`
		Any   map[string]any `json:",omitempty"`
		Shelf *shelf         `json:",omitempty"`
	}
	// shelf adds a member while it is empty.
	shelf struct{ N int }
)

func (s shelf) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		N     int
		Empty bool `json:",omitzero"`
	}{s.N, s.N == 0})
}

func TestKeepUnknown(t *testing.T) {
	const abc = `{"Lines":[{"Item":"a","x":1},{"Item":"b"},{"Item":"c","x":3}]}`
	const twins = `{"Lines":[{"Item":"b"},{"Item":"a","x":1},{"Item":"a","x":2}]}`

	for name, c := range map[string]struct {
		stored string
		change func(*basket)
		want   string
	}{
		"field":          {` { "n": 1, "x" : [1e400, "\ud800"] }`, func(b *basket) { b.N++ }, `{"N":2,"x":[1e400, "\ud800"]}`},
		"zeroed field":   {`{"n":1,"x":1}`, func(b *basket) { b.Extra = nil }, `{"x":1}`},
		"inner":          {`{"owner":{"x":1}}`, func(b *basket) { b.Owner.Item = "a" }, `{"Owner":{"Item":"a","x":1}}`},
		"deleted object": {`{"Owner":{"x":1}}`, func(b *basket) { b.Owner = nil }, `{}`},
		"omitted struct": {`{"Gift":{"x":1}}`, func(*basket) {}, `{"Gift":{"x":1}}`},
		"entries":        {`{"ByID":{"1":{"x":1},"2":{"x":2}}}`, func(b *basket) { delete(b.ByID, 1); b.ByID[3] = line{} }, `{"ByID":{"2":{"Item":"","x":2},"3":{"Item":""}}}`},
		"own decoder":    {`{"Own":{"x":1},"y":1}`, func(*basket) {}, `{"Own":{"First":null,"Last":null},"y":1}`},
		"own encoder":    {`{"Shelf":{"N":0,"Empty":true,"x":1}}`, func(b *basket) { b.Shelf.N++ }, `{"Shelf":{"N":1,"x":1}}`},
		"interface":      {`{"Any":{"a":{"b":1}},"y":1}`, func(b *basket) { b.Any["a"] = map[string]int{} }, `{"Any":{"a":{}},"y":1}`},

		"moved":         {abc, func(b *basket) { slices.Reverse(b.Lines) }, `{"Lines":[{"Item":"c","x":3},{"Item":"b"},{"Item":"a","x":1}]}`},
		"removed":       {abc, func(b *basket) { b.Lines = b.Lines[2:] }, `{"Lines":[{"Item":"c","x":3}]}`},
		"inserted":      {abc, func(b *basket) { b.Lines = slices.Insert(b.Lines, 0, line{Item: "d"}) }, `{"Lines":[{"Item":"d"},` + abc[len(`{"Lines":[`):]},
		"other changed": {abc, func(b *basket) { b.Lines[1].Item = "d" }, strings.Replace(abc, `"b"`, `"d"`, 1)},
		"changed":       {abc, func(b *basket) { b.Lines[2].Item = "d" }, "the type does not know the stored field Lines[2].x"},
		"changed above": {`{"Lines":[{"Parts":[{"x":1}]}]}`, func(b *basket) { b.Lines[0].Item = "d" }, "the type does not know the stored field Lines[0].Parts[0].x"},
		"twins move":    {twins, func(b *basket) { b.Lines = b.Lines[1:] }, `{"Lines":[{"Item":"a","x":1},{"Item":"a","x":2}]}`},
		"twin changed":  {twins, func(b *basket) { b.Lines[1].Item = "d" }, "the type does not know the stored field Lines[1].x"},
	} {
		value, unknown, err := lossless.Decode[basket]([]byte(c.stored))
		if err != nil || !unknown {
			t.Fatalf("%s: unknown %t, error %v", name, unknown, err)
		}

		c.change(&value)
		got, err := lossless.KeepUnknown[basket]([]byte(c.stored), []byte(stored(value)))
		if err == nil && string(got) != c.want || err != nil && !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%s: got %s, error %v; want %s", name, got, err, c.want)
		}
	}
}

func TestUnknown(t *testing.T) {
	got := lossless.Unknown[basket]([]byte(`{"n":1,"a":1,"ByID":{"7":{"b":1}},"Lines":[{},{"c":1}],"Own":{"d":1}}`))
	if want := `[a ByID["7"].b Lines[1].c]`; fmt.Sprint(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFillOmitted(t *testing.T) {
	type Range struct{ Min, Max int }
	type config struct {
		*Range
		Inner    Range
		Pointer  *Range `json:",omitempty"`
		Hosts    []string
		Weights  map[string]Range
		Optional int `json:"opt,omitempty"`
	}
	defaults := config{&Range{1, 2}, Range{3, 4}, &Range{5, 6}, []string{"a", "b"}, map[string]Range{"a": {7, 8}}, 9}
	all := stored(defaults)

	for data, replace := range map[string][]string{
		`{"opt":9}`:                           nil,
		`{"opt":9,"Min":null}`:                nil,
		`null`:                                {`,"opt":9}`, "}opt"},
		`{"opt":0}`:                           {`,"opt":9`, ""},
		`{"opt":9,"max":0}`:                   {`"Max":2`, `"Max":0`},
		`{"opt":9,"Inner":{"Min":0}}`:         {`"Min":3`, `"Min":0`},
		`{"opt":9,"Pointer":{"Max":0}}`:       {`"Max":6`, `"Max":0`},
		`{"opt":9,"Pointer":null}`:            {`"Pointer":{"Min":5,"Max":6},`, ""},
		`{"opt":9,"Hosts":["c"]}`:             {`"a","b"`, `"c"`},
		`{"opt":9,"Weights":{"a":{},"b":{}}}`: {`{"Min":7,"Max":8}`, `{"Min":0,"Max":0},"b":{"Min":0,"Max":0}`},
	} {
		var value config
		if err := json.Unmarshal([]byte(data), &value); err != nil {
			t.Fatal(err)
		}

		zeroed := lossless.FillOmitted([]byte(data), &value, &defaults)
		if got, want := stored(value)+strings.Join(zeroed, ""), strings.NewReplacer(replace...).Replace(all); got != want {
			t.Errorf("%s:\n got %s\nwant %s", data, got, want)
		}
	}
	if after := stored(defaults); after != all {
		t.Errorf("the defaults have changed to %s", after)
	}
}
