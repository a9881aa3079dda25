package journal

import (
	"bytes"
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strconv"
	"time"
)

// difference is the first place at which a replayed value is not the live one.
type difference struct {
	path  string
	value []byte // the JSON of the replayed value there, or of the key that only one map has
}

// compareJSON compares two encoded values of type t, which are called name. It returns nil if they
// are equal, or cannot be decoded.
func compareJSON(name string, t reflect.Type, live, replayed []byte) *difference {
	if bytes.Equal(live, replayed) {
		return nil
	}

	a, b := reflect.New(t), reflect.New(t)
	if json.Unmarshal(live, a.Interface()) != nil || json.Unmarshal(replayed, b.Interface()) != nil {
		return nil
	}
	d := compare(a, b)
	if d != nil {
		d.path = name + d.path
	}
	return d
}

func compare(live, replayed reflect.Value) (first *difference) {
	if isLeaf(live) || isLeaf(replayed) {
		if equalLeaves(live, replayed) {
			return nil
		}
		return &difference{value: jsonOf(replayed)}
	}

	for s := range steps(replayed) {
		var d *difference
		switch {
		case s.isHidden():
		case s.in(live).IsValid():
			d = compare(s.in(live), s.in(replayed))
		default:
			d = &difference{value: jsonOf(s.key)}
		}
		if d == nil {
			continue
		}

		if d.path = s.String() + d.path; replayed.Kind() != reflect.Map {
			return d
		}
		if first == nil || d.path < first.path {
			first = d
		}
	}

	for s := range steps(live) {
		if first == nil && !s.in(replayed).IsValid() {
			return &difference{path: s.String(), value: jsonOf(s.key)}
		}
	}
	return first
}

func equalLeaves(live, replayed reflect.Value) bool {
	a, b := jsonOf(live), jsonOf(replayed)
	if !bytes.Equal(a, b) && encodesItself(live) && live.Type() != reflect.TypeFor[time.Time]() {
		a, b = unordered(a), unordered(b) // it may write a set in any order
	}
	return bytes.Equal(a, b)
}

// unordered returns JSON in which the members of each object and array, and the characters of each
// string, are sorted.
func unordered(data json.RawMessage) json.RawMessage {
	var object map[string]json.RawMessage
	var array []json.RawMessage
	var text string

	switch {
	case json.Unmarshal(data, &object) == nil:
		for name, member := range object {
			object[name] = unordered(member)
		}
		data, _ = json.Marshal(object)
	case json.Unmarshal(data, &array) == nil:
		for i, member := range array {
			array[i] = unordered(member)
		}
		slices.SortFunc(array, slices.Compare)
		data, _ = json.Marshal(array)
	case json.Unmarshal(data, &text) == nil:
		data, _ = json.Marshal(string(slices.Sorted(slices.Values([]rune(text)))))
	}
	return data
}

// jsonOf returns nil if v has no JSON.
func jsonOf(v reflect.Value) []byte {
	if !v.IsValid() || !v.CanInterface() {
		return nil
	}
	if v.CanAddr() {
		v = v.Addr()
	}
	data, _ := json.Marshal(v.Interface())
	return data
}

// cause guesses why a replay differs. known is the JSON of the events and of the live state: the
// order of a map selects among these values, while chance makes new ones.
func (d *difference) cause(hasMaps bool, known [][]byte, now time.Time) string {
	value := bytes.Trim(d.value, `"`)
	isKnown := func(text []byte) bool { return bytes.Contains(text, value) }

	switch {
	case isAbout(now, value):
		return "a clock"
	case hasMaps && slices.ContainsFunc(known, isKnown):
		return "the order of a map"
	}
	return "chance, or a variable outside the state"
}

// isAbout reports whether a value looks like a time within a year of now.
func isAbout(now time.Time, value []byte) bool {
	const year = 366 * 24 * time.Hour
	if n, err := strconv.ParseFloat(string(value), 64); err == nil {
		return slices.ContainsFunc([]float64{1, 1e3, 1e6, 1e9}, func(perSecond float64) bool {
			return math.Abs(n/perSecond-float64(now.Unix())) < year.Seconds()
		})
	}

	day, err := time.Parse(time.DateOnly, string(value[:min(len(value), len(time.DateOnly))]))
	return err == nil && day.Sub(now).Abs() < year
}
