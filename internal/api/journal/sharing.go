package journal

import (
	"reflect"
	"strings"
)

// findShared returns the path of a pointer or a map that live has in two places, and of which decoded
// has two copies. It returns "" if there is none. It ignores strings, slices and values that encode
// themselves, such as times: programs usually share those without changing them.
func findShared[State any](live, decoded *State, of shape) string {
	f := sharingFinder{shape: of, copies: make(map[address]uintptr)}
	if !f.visit(reflect.ValueOf(live).Elem(), reflect.ValueOf(decoded).Elem()) {
		return ""
	}

	var path strings.Builder
	for _, s := range f.path {
		path.WriteString(s.String())
	}
	return "state" + path.String()
}

type sharingFinder struct {
	shape
	copies map[address]uintptr // where the decoded state has each part of the live one
	path   []step
}

// address identifies a value in memory. It includes the type, because a struct and its first field
// have the same address.
type address struct {
	at uintptr
	of reflect.Type
}

// visit reports whether it has found a shared value. f.path leads to it then.
func (f *sharingFinder) visit(live, decoded reflect.Value) bool {
	if !live.IsValid() || !decoded.IsValid() {
		return false
	}

	t := live.Type()
	if f.targets[t] && live.CanAddr() && t.Size() > 0 && f.isSplit(live.Addr(), decoded.Addr()) {
		return !encodesItself(live) && t.Kind() != reflect.String
	}

	switch kind := t.Kind(); {
	case kind == reflect.Map && !live.IsNil() && f.isSplit(live, decoded):
		return true
	case kind == reflect.Slice && live.Len() > 0 && f.isSplit(live, decoded):
		return false
	case (kind == reflect.Map || kind == reflect.Slice && len(f.targets) == 0) && f.flat[t.Elem()]:
		return false // flat elements share nothing, and no pointer leads to one
	}

	for s := range steps(live) {
		f.path = append(f.path, s)
		if !s.isHidden() && f.visit(s.in(live), s.in(decoded)) {
			return true
		}
		f.path = f.path[:len(f.path)-1]
	}
	return false
}

// isSplit reports whether the memory that live refers to was seen before with a different decoded
// copy.
func (f *sharingFinder) isSplit(live, decoded reflect.Value) bool {
	key := address{live.Pointer(), live.Type()}
	former, seen := f.copies[key]
	f.copies[key] = decoded.Pointer()
	return seen && former != decoded.Pointer()
}
