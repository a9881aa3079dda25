package lossless

import (
	"bytes"
	jsonv1 "encoding/json"
	"encoding/json/v2"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Decode is json.Unmarshal. It also reports whether data may have members that T does not know. If it
// has none, that costs nothing.
func Decode[T any](data []byte) (_ T, unknown bool, _ error) {
	var known T
	if DecodeKnown(data, &known) == nil {
		return known, false, nil
	}

	var value T
	err := json.Unmarshal(data, &value, legacy)
	return value, true, err
}

// Unknown returns the paths of the members of data that T does not know, as in "Limits.keep_days".
// T must be able to decode data. Members inside a type with its own decoder do not count.
func Unknown[T any](data []byte) []string {
	var paths []string
	for _, at := range unknownIn(planOf(reflect.TypeFor[T]()), nil, data) {
		paths = append(paths, at.String())
	}
	return paths
}

// KeepUnknown returns next, the JSON of a changed T, with the members of stored that T does not know.
// They return to the objects in which they stood, or go with an object that next lacks.
//
// An element of an array keeps them if its known fields are unchanged, wherever it has moved. If an
// element with unknown members is gone and a new one has appeared, the new one may be a change of the
// other. KeepUnknown then fails.
func KeepUnknown[T any](stored, next []byte) ([]byte, error) {
	var m merger
	merged := m.merge(planOf(reflect.TypeFor[T]()), nil, stored, next)
	return merged, m.err
}

type merger struct {
	kept []*position
	err  error
}

// position is a part of a document; nil is the whole. Few positions are ever shown, so their text is
// made only then.
type position struct {
	outer  *position
	format string // of the last step, with one operand
	name   string
	index  int
}

const (
	atField   = ".%s"
	atUnknown = ".%.40s"
	atKey     = "[%.40q]"
	atIndex   = "[%d]"
)

func (p *position) member(format, name string) *position {
	return &position{outer: p, format: format, name: name}
}

func (p *position) element(i int) *position { return &position{outer: p, format: atIndex, index: i} }

// String returns a path such as Lines[2].x.
func (p *position) String() string {
	switch {
	case p == nil:
		return ""
	case p.format == atIndex:
		return p.outer.String() + fmt.Sprintf(atIndex, p.index)
	case p.outer == nil:
		return strings.TrimPrefix(fmt.Sprintf(p.format, p.name), ".")
	}
	return p.outer.String() + fmt.Sprintf(p.format, p.name)
}

// untilUnknown is knownOnly, but stops at the first error.
var untilUnknown = json.JoinOptions(knownOnly, jsonv1.ReportErrorsWithLegacySemantics(false))

func unknownIn(p *plan, path *position, stored []byte) []*position {
	var m merger
	m.merge(p, path, stored, recode(p, stored))
	return m.kept
}

// recode returns what a type knows of some JSON, in the form that its encoder writes.
func recode(p *plan, text []byte) []byte {
	v := reflect.New(p.t)
	_ = json.Unmarshal(text, v.Interface(), legacy) // the whole value was decoded before
	known, _ := jsonOf(v.Elem(), legacy)
	return known
}

func (m *merger) merge(p *plan, path *position, stored, next []byte) []byte {
	switch kind := kindOf(stored); {
	case p.decodes, kind != kindOf(next), bytes.Equal(stored, next):
	case p.kind == reflect.Pointer:
		return m.merge(p.elem, path, stored, next)
	case kind == '{' && (p.kind == reflect.Struct || p.kind == reflect.Map):
		return join(kind, m.mergeMembers(p, path, withoutComputed(p, stored), split(next)))
	case kind == '[' && p.elem != nil && json.Unmarshal(stored, reflect.New(p.t).Interface(), untilUnknown) != nil:
		return join(kind, m.mergeElements(p.elem, path, split(stored), split(next)))
	}
	return next
}

// withoutComputed returns the members of an object, except those that the encoder of its type adds to
// the fields. They are not unknown, and may be wrong for the next value.
func withoutComputed(p *plan, stored []byte) []member {
	all := split(stored)
	if p.kind != reflect.Struct || !p.byValue {
		return all
	}

	written := split(recode(p, stored))
	return slices.DeleteFunc(all, func(s member) bool {
		return p.member(s.name) == nil && slices.ContainsFunc(written, func(w member) bool { return w.name == s.name })
	})
}

func (m *merger) mergeMembers(p *plan, path *position, stored, next []member) []member {
	positions := make(map[string]int, len(next))
	for i, n := range next {
		positions[n.name] = i
	}

	for _, s := range stored {
		name, part, f := s.name, p.elem, p.member(s.name)
		format, shown := atKey, name
		switch {
		case p.kind == reflect.Map && p.key.kind != reflect.String: // a key can have several spellings
			for _, only := range split(recode(p, join('{', []member{s}))) {
				name = only.name
			}
		case f != nil:
			name, part, format, shown = f.name, f.plan, atField, f.name
		case p.rest != nil && indirect(p.rest.plan).kind == reflect.Map:
			part = indirect(p.rest.plan).elem
		case p.rest != nil:
			continue
		}

		switch i, written := positions[name]; {
		case written && part != nil:
			next[i].value = m.merge(part, path.member(format, shown), s.value, next[i].value)
		case !written && part == nil:
			next, m.kept = append(next, s), append(m.kept, path.member(atUnknown, name))
		case !written && f != nil && f.omitZero && (f.kind == reflect.Struct || f.kind == reflect.Array): // it is zero, not deleted
			before := len(m.kept)
			if merged := m.merge(part, path.member(format, shown), s.value, recode(part, []byte("null"))); len(m.kept) > before {
				next = append(next, member{name, quote(name), merged})
			}
		}
	}
	return next
}

func (m *merger) mergeElements(p *plan, path *position, stored, next []member) []member {
	was, is := knownTexts(p, stored, next)

	origins, moved := slices.Repeat([]int{-1}, len(next)), make([]bool, len(stored))
	pair(was, is, origins, moved)
	if slices.Contains(origins, -1) && slices.Contains(moved, false) { // nil may have become empty
		for _, texts := range [][]string{was, is} {
			for i, text := range texts {
				texts[i] = essence([]byte(text))
			}
		}
		pair(was, is, origins, moved)
	}

	for j, i := range origins {
		if i >= 0 {
			next[j].value = m.merge(p, path.element(i), stored[i].value, next[j].value)
		}
	}
	if !slices.Contains(origins, -1) {
		return next
	}

	for i, s := range stored {
		if moved[i] || m.err != nil {
			continue
		}
		if lost := unknownIn(p, path.element(i), s.value); len(lost) > 0 {
			m.err = fmt.Errorf("the type does not know the stored field %s, and its element has changed, so the field would be lost", lost[0])
		}
	}
	return next
}

// knownTexts returns what the type of the elements knows of each, in a form that can be compared.
func knownTexts(p *plan, stored, next []member) (was, is []string) {
	recoded := make(map[string]bool, len(stored))
	for _, element := range stored {
		text := string(recode(p, element.value))
		was, recoded[text] = append(was, text), true
	}

	for _, element := range next {
		text := element.value
		if !recoded[string(text)] { // an unchanged element usually has that form already
			text = recode(p, text)
		}
		is = append(is, string(text))
	}
	return was, is
}

// pair finds the origins of more elements of is among the equal ones of was, and marks those as
// moved. Equal elements keep their order. If some of them are gone, the position decides which.
func pair(was, is []string, origins []int, moved []bool) {
	free, wanted := make(map[string][]int), make(map[string]int)
	for i, text := range was {
		if !moved[i] {
			free[text] = append(free[text], i)
		}
	}
	for j, text := range is {
		if origins[j] < 0 {
			wanted[text]++
		}
	}

	for j, text := range is[:min(len(is), len(was))] {
		if origins[j] < 0 && !moved[j] && was[j] == text && wanted[text] < len(free[text]) {
			origins[j], moved[j] = j, true
		}
	}
	for j, text := range is {
		for ; origins[j] < 0 && len(free[text]) > 0; free[text] = free[text][1:] {
			if i := free[text][0]; !moved[i] {
				origins[j], moved[i] = i, true
			}
		}
	}
}
