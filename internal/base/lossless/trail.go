package lossless

import (
	"encoding/json/v2"
	"fmt"
	"reflect"
	"strconv"
)

// maxSteps limits the length of a path.
const maxSteps = 24

// trail is a position in a value, and the losses that were found so far.
type trail struct {
	root   string
	steps  []step
	losses []Loss
}

// step leads to a field, to the current entry of a map, or else to an index.
type step struct {
	field *field
	entry *reflect.MapIter
	index int
}

func (t *trail) push(s step) { t.steps = append(t.steps, s) }
func (t *trail) pop()        { t.steps = t.steps[:len(t.steps)-1] }

func (t *trail) lose(reason string) { t.losses = append(t.losses, Loss{t.path(), reason}) }

func (t *trail) path() string {
	path := t.root
	for i, s := range t.steps {
		switch {
		case i == maxSteps:
			return path + "..."
		case s.field != nil:
			path += "." + s.field.goName
		case s.entry != nil:
			path += fmt.Sprintf("[%.40q]", keyName(s.entry.Key()))
		default:
			path += fmt.Sprintf("[%d]", s.index)
		}
	}
	return path
}

// keyName returns the name that a map key has in JSON.
func keyName(key reflect.Value) string {
	switch {
	case key.Kind() == reflect.String:
		return key.String()
	case key.CanInt() && !EncodesItself(key.Type()):
		return strconv.FormatInt(key.Int(), 10)
	}

	m := reflect.MakeMap(reflect.MapOf(key.Type(), reflect.TypeFor[bool]()))
	m.SetMapIndex(key, reflect.ValueOf(true))
	data, _ := jsonOf(m, legacy)
	for _, only := range split(data) {
		return only.name
	}
	return fmt.Sprint(key)
}

// locate returns the path of the innermost part of v that cannot be encoded with these options.
func (t *trail) locate(p *plan, v reflect.Value, text json.Options) (path string) {
	fails := func(s step, p *plan, part reflect.Value) bool {
		if _, err := jsonOf(part, text); err == nil {
			return false
		}
		t.push(s)
		path = t.locate(p, part, text)
		t.pop()
		return true
	}

	switch {
	case len(t.steps) > maxSteps, p.encodes(): // the value may be a cycle
	case (p.kind == reflect.Pointer || p.kind == reflect.Interface) && !v.IsNil() && v.Elem().Kind() != reflect.Interface:
		return t.locate(planOf(v.Elem().Type()), v.Elem(), text)
	case p.kind == reflect.Struct:
		for _, f := range p.members {
			if part, err := v.FieldByIndexErr(f.path); err == nil && fails(step{field: f}, f.plan, part) {
				return path
			}
		}
	case p.kind == reflect.Map:
		for entry := v.MapRange(); entry.Next(); {
			if fails(step{entry: entry}, p.elem, entry.Value()) {
				return path
			}
		}
	case p.kind == reflect.Slice, p.kind == reflect.Array:
		for i := range v.Len() {
			if fails(step{index: i}, p.elem, v.Index(i)) {
				return path
			}
		}
	}
	return t.path()
}
