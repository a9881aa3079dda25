package journal

import (
	"encoding"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"math/big"
	"net/netip"
	"reflect"
	"slices"
	"time"
)

// step leads from a value to one of its parts: a field, an element, or the target of a pointer.
type step struct {
	from  reflect.Value
	index int           // in a struct, a slice or an array
	key   reflect.Value // in a map
}

// steps returns the steps to the parts of v. A value that encodes itself has none, nor has a []byte.
func steps(v reflect.Value) iter.Seq[step] {
	return func(yield func(step) bool) {
		n := 0
		switch {
		case isLeaf(v):
		case v.Kind() == reflect.Map:
			for entry := v.MapRange(); entry.Next(); {
				if !yield(step{from: v, key: entry.Key()}) {
					return
				}
			}
		case v.Kind() == reflect.Struct:
			n = v.NumField()
		case v.Kind() == reflect.Pointer:
			n = 1
		default:
			n = v.Len()
		}

		for i := range n {
			if !yield(step{from: v, index: i}) {
				return
			}
		}
	}
}

// isLeaf reports whether JSON treats v as a whole.
func isLeaf(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer:
		return v.IsNil()
	case reflect.Slice:
		return v.Type().Elem().Kind() == reflect.Uint8 || encodesItself(v)
	case reflect.Array, reflect.Map, reflect.Struct:
		return encodesItself(v)
	}
	return true
}

func encodesItself(v reflect.Value) bool { return encodes(typeUse{v.Type(), v.CanAddr()}) }

// in applies the step to v, which has the same type as s.from. The result is not valid if v lacks
// that part.
func (s step) in(v reflect.Value) reflect.Value {
	switch {
	case v.Kind() == reflect.Map:
		return v.MapIndex(s.key)
	case v.Kind() == reflect.Struct:
		return v.Field(s.index)
	case v.Kind() == reflect.Pointer:
		return v.Elem()
	case s.index < v.Len():
		return v.Index(s.index)
	}
	return reflect.Value{}
}

// isHidden reports whether the step leads to a field that JSON omits.
func (s step) isHidden() bool {
	return s.from.Kind() == reflect.Struct && isHidden(s.from.Type().Field(s.index))
}

func isHidden(field reflect.StructField) bool {
	return field.Tag.Get("json") == "-" || field.Name == "_"
}

// isStored reports whether a field is part of the JSON of its struct.
func isStored(field reflect.StructField) bool {
	return (field.IsExported() || field.Anonymous) && !isHidden(field)
}

// String returns the step as Go writes it.
func (s step) String() string {
	switch s.from.Kind() {
	case reflect.Map:
		return fmt.Sprintf("[%.40q]", fmt.Sprint(s.key))
	case reflect.Struct:
		return "." + s.from.Type().Field(s.index).Name
	case reflect.Pointer:
		return ""
	}
	return fmt.Sprintf("[%d]", s.index)
}

// shape describes what the stored fields of a type can contain.
type shape struct {
	ownDecoder bool                  // a part decodes itself, and so may refuse or lose what was encoded
	deep       bool                  // the JSON can have any depth, also more than encoding/json decodes
	targets    map[reflect.Type]bool // of its pointers
	flat       map[reflect.Type]bool // see isFlat
	omitted    omittedMaps
}

func shapeOf(t reflect.Type) shape {
	s := shape{targets: make(map[reflect.Type]bool), flat: make(map[reflect.Type]bool)}

	var visit func(t reflect.Type, outer []reflect.Type)
	visit = func(t reflect.Type, outer []reflect.Type) {
		s.ownDecoder = s.ownDecoder || hasOwnDecoder(t)
		s.deep = s.deep || slices.Contains(outer, t) || t == reflect.TypeFor[json.RawMessage]()
		if _, seen := s.flat[t]; seen {
			return
		}
		s.flat[t], outer = isFlat(t), append(outer, t)

		switch t.Kind() {
		case reflect.Pointer:
			s.targets[t.Elem()] = true
			visit(t.Elem(), outer)
		case reflect.Map:
			visit(t.Key(), outer)
			visit(t.Elem(), outer)
		case reflect.Slice, reflect.Array:
			visit(t.Elem(), outer)
		case reflect.Struct:
			for field := range t.Fields() {
				if isStored(field) {
					visit(field.Type, outer)
				}
			}
		}
	}

	visit(t, nil)
	s.omitted = findOmittedMaps(slices.Collect(maps.Keys(s.flat)))
	return s
}

// hasOwnDecoder reports whether t has a method for decoding. It trusts a few standard types.
func hasOwnDecoder(t reflect.Type) bool {
	switch t {
	case reflect.TypeFor[time.Time](), reflect.TypeFor[netip.Addr](), reflect.TypeFor[big.Int](), reflect.TypeFor[json.RawMessage]():
		return false
	}
	p := reflect.PointerTo(t)
	return implements[json.Unmarshaler](p) || implements[encoding.TextUnmarshaler](p)
}

// isFlat reports whether steps lead to no pointer, map, slice or hidden field in a value of type t.
func isFlat(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice:
		return false
	case reflect.Array:
		return isFlat(t.Elem())
	case reflect.Struct:
		for field := range t.Fields() {
			if isHidden(field) || !isFlat(field.Type) {
				return encodes(typeUse{t, false})
			}
		}
	}
	return true
}
