// Package census counts what a value keeps in memory. Unlike the size of the heap, that is exact,
// and names the field that grows.
package census

import (
	"reflect"
	"slices"
	"strings"
	"sync"
)

// Take returns the number of elements of the maps and slices that root reaches, by "Type.field".
// It counts no bytes, and does not look into functions, channels, or types whose package path
// begins with one of skip. It takes no locks: no other goroutine may run, as after synctest.Wait.
func Take(root any, skip ...string) map[string]int {
	w := walker{skip: skip, counts: make(map[string]int), seen: make(map[reference]bool)}
	w.walk(reflect.ValueOf(root), "")
	return w.counts
}

type walker struct {
	skip   []string
	counts map[string]int
	seen   map[reference]bool
}

type reference struct {
	address uintptr
	typ     reflect.Type
}

// isNew reports whether a pointer, map or slice is met for the first time, and is not nil.
func (w walker) isNew(v reflect.Value) bool {
	r := reference{v.Pointer(), v.Type()}
	seen := w.seen[r]
	w.seen[r] = true
	return !seen && !v.IsNil()
}

func (w walker) walk(v reflect.Value, field string) {
	switch kind := v.Kind(); {
	case kind == reflect.Interface, kind == reflect.Pointer && w.isNew(v):
		w.walk(v.Elem(), field)

	case kind == reflect.Struct:
		w.walkStruct(v, field)

	case kind == reflect.Map && w.isNew(v):
		w.counts[field] += v.Len()
		for key, value := range v.Seq2() {
			w.walk(key, field)
			w.walk(value, field)
		}

	case kind == reflect.Array, kind == reflect.Slice && w.isNew(v):
		for i := 0; i < v.Len() && v.Type().Elem().Size() > 1; i++ {
			if kind == reflect.Slice {
				w.counts[field]++
			}
			w.walk(v.Index(i), field)
		}
	}
}

func (w walker) walkStruct(v reflect.Value, field string) {
	switch t := v.Type(); {
	case slices.ContainsFunc(w.skip, func(prefix string) bool { return strings.HasPrefix(t.PkgPath(), prefix) }):

	case t == reflect.TypeFor[sync.Map]():
		for _, value := range (*sync.Map)(v.Addr().UnsafePointer()).Range {
			w.counts[field]++
			w.walk(reflect.ValueOf(value), field)
		}

	case t.PkgPath() == "sync/atomic" && strings.HasPrefix(t.Name(), "Pointer["):
		target := t.Field(0).Type.Elem().Elem() // the field is a [0]*T
		w.walk(reflect.NewAt(target, v.FieldByName("v").UnsafePointer()), field)

	default:
		for i := range t.NumField() {
			w.walk(v.Field(i), t.String()+"."+t.Field(i).Name)
		}
	}
}
