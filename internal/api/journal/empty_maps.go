package journal

import (
	"bytes"
	"encoding/json"
	"iter"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// omittedMaps has the types that can contain a map with the tag omitempty. JSON leaves such a map out
// when it is empty, so it would be nil after a load, and the next event that adds to it would panic.
// For a struct, the value lists the fields that are or contain such maps.
type omittedMaps map[reflect.Type][]mapField

type mapField struct {
	index     int
	name      string // in JSON
	inline    bool
	omitEmpty bool // the field itself is such a map
}

// findOmittedMaps examines a set of types, which includes the types of all their stored parts.
func findOmittedMaps(types []reflect.Type) omittedMaps {
	o := omittedMaps{}
	for known := -1; known < len(o); { // types can refer to each other
		known = len(o)
		for _, t := range types {
			switch t.Kind() {
			case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Array:
				if o.has(t.Elem()) {
					o[t] = nil
				}
			case reflect.Struct:
				if fields := o.fieldsOf(t); len(fields) > 0 {
					o[t] = fields
				}
			}
		}
	}
	return o
}

func (o omittedMaps) has(t reflect.Type) bool {
	_, found := o[t]
	return found
}

func (o omittedMaps) fieldsOf(t reflect.Type) (fields []mapField) {
	for field := range t.Fields() {
		options := strings.Split(field.Tag.Get("json"), ",")[1:]
		omitEmpty := field.Type.Kind() == reflect.Map && slices.Contains(options, "omitempty")
		if isStored(field) && (omitEmpty || o.has(field.Type)) {
			name, inline := jsonName(field)
			fields = append(fields, mapField{field.Index[0], name, inline, omitEmpty})
		}
	}
	return fields
}

// affected is a member or an element that JSON has omitted, or that contains an omitted map.
type affected struct {
	name    string // or the index of an element
	value   reflect.Value
	omitted bool
}

// parts returns the affected parts of v.
func (o omittedMaps) parts(v reflect.Value) iter.Seq[affected] {
	return func(yield func(affected) bool) {
		if v = indirect(v); !v.IsValid() || !o.has(v.Type()) || encodesItself(v) {
			return
		}

		switch v.Kind() {
		case reflect.Struct:
			for _, f := range o[v.Type()] {
				part := v.Field(f.index)
				omitted := f.omitEmpty && !part.IsNil() && part.Len() == 0
				if f.inline {
					for inner := range o.parts(part) {
						if !yield(inner) {
							return
						}
					}
				} else if (omitted || o.isAffected(part)) && !yield(affected{f.name, part, omitted}) {
					return
				}
			}
		case reflect.Map:
			for key, part := range v.Seq2() {
				if o.isAffected(part) && !yield(affected{name: keyText(key), value: part}) {
					return
				}
			}
		default:
			for i := range v.Len() {
				if o.isAffected(v.Index(i)) && !yield(affected{name: strconv.Itoa(i), value: v.Index(i)}) {
					return
				}
			}
		}
	}
}

func (o omittedMaps) isAffected(v reflect.Value) bool {
	for range o.parts(v) {
		return true
	}
	return false
}

// indirect follows all pointers. The result is not valid if one is nil.
func indirect(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	return v
}

// restore returns text, the JSON of v, after adding the empty maps that encoding/json omitted. It
// moves nothing else, so that a patch stays small when a map becomes empty.
func (o omittedMaps) restore(v reflect.Value, text []byte) []byte {
	var missing []byte
	inner := make(map[string]reflect.Value)
	for part := range o.parts(v) {
		if !part.omitted {
			inner[part.name] = part.value
		} else if value := jsonOf(part.value); value != nil {
			name, _ := json.Marshal(part.name) // a string
			missing = slices.Concat(missing, []byte(","), name, []byte(":"), value)
		}
	}

	if len(inner) > 0 {
		text = o.restoreInner(inner, text)
	}
	if len(missing) == 0 {
		return text
	}
	if string(text) == "{}" {
		missing = missing[len(","):]
	}
	return slices.Concat(text[:len(text)-1], missing, []byte("}"))
}

// restoreInner calls restore for some members of an object or an array.
func (o omittedMaps) restoreInner(inner map[string]reflect.Value, text []byte) (restored []byte) {
	copied, index := 0, 0
	for m := range (member{value: text}).members() {
		if bytes.HasPrefix(text, []byte("[")) {
			m.name = strconv.Itoa(index)
		}
		if index++; inner[m.name].IsValid() {
			restored = append(append(restored, text[copied:m.offset]...), o.restore(inner[m.name], m.value)...)
			copied = m.offset + len(m.value)
		}
	}
	return append(restored, text[copied:]...)
}

// jsonOf returns nil if v has no JSON.
func jsonOf(v reflect.Value) []byte {
	if !v.CanInterface() {
		return nil
	}
	if v.CanAddr() {
		v = v.Addr()
	}
	data, _ := json.Marshal(v.Interface())
	return data
}
