package journal

import (
	"reflect"
	"strings"
)

// loss is what a snapshot changes about a state. The zero value is nothing.
type loss struct {
	text string
	// severe is for a shared pointer or map. Many correct programs have one of the other losses,
	// such as a cache that they build again.
	severe bool
	// emptyMap means that the loss is an empty map that has become nil.
	emptyMap bool
}

// lossOf compares a state with the one that was decoded from its JSON. It trusts values that encode
// themselves.
func lossOf[State any](live, decoded *State, of shape) loss {
	f := lossFinder{shape: of, copies: make(map[address]uintptr)}
	f.visit(reflect.ValueOf(live).Elem(), reflect.ValueOf(decoded).Elem())
	return f.found
}

type lossFinder struct {
	shape
	copies map[address]uintptr // where the decoded state has each part of the live one
	path   []step
	found  loss
}

// address has a type, because a struct begins where its first field does.
type address struct {
	at uintptr
	of reflect.Type
}

func (f *lossFinder) visit(live, decoded reflect.Value) {
	if !live.IsValid() || !decoded.IsValid() || f.found.severe {
		return
	}

	t := live.Type()
	if f.targets[t] && live.CanAddr() && t.Size() > 0 && f.isSplit(live.Addr(), decoded.Addr()) {
		// Programs share times and strings that they never change.
		severe := !encodesItself(live) && t.Kind() != reflect.String
		f.add(loss{text: "is a shared pointer, which a snapshot splits into copies", severe: severe})
		return
	}

	switch kind := t.Kind(); {
	case kind != reflect.Map && kind != reflect.Slice && kind != reflect.Pointer || live.IsNil():
	case kind != reflect.Slice && decoded.IsNil():
		f.add(loss{text: "is nil after a snapshot", emptyMap: kind == reflect.Map})
	case kind == reflect.Map && f.isSplit(live, decoded):
		f.add(loss{text: "is a shared map, which a snapshot splits into copies", severe: true})
	case kind == reflect.Slice && live.Len() > 0 && f.isSplit(live, decoded):
		f.add(loss{text: "is a shared slice, which a snapshot splits into copies"})
		return
	}

	// Flat elements lose nothing, unless a pointer leads to one. None can lead into a map.
	if (t.Kind() == reflect.Map || t.Kind() == reflect.Slice && len(f.targets) == 0) && f.flat[t.Elem()] {
		return
	}

	for s := range steps(live) {
		f.path = append(f.path, s)
		if !s.isHidden() {
			f.visit(s.in(live), s.in(decoded))
		} else if !s.in(live).IsZero() && s.in(decoded).IsZero() {
			f.add(loss{text: "is zero after a snapshot"})
		}
		f.path = f.path[:len(f.path)-1]
	}
}

// isSplit reports whether the memory that live refers to already has another copy than decoded.
func (f *lossFinder) isSplit(live, decoded reflect.Value) bool {
	key := address{live.Pointer(), live.Type()}
	former, seen := f.copies[key]
	f.copies[key] = decoded.Pointer()
	return seen && former != decoded.Pointer()
}

// add keeps the first loss, or else a severe one.
func (f *lossFinder) add(l loss) {
	if f.found.text != "" && !l.severe {
		return
	}

	var path strings.Builder
	for _, s := range f.path {
		path.WriteString(s.String())
	}
	l.text = "state" + path.String() + " " + l.text
	f.found = l
}
