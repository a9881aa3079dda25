package lossless

import (
	"encoding"
	"encoding/json/v2"
	"fmt"
	"reflect"
)

// CheckType returns an error if JSON loses a part of most values of type T, which is called name.
// This is the stricter rule of journals: it also refuses interfaces, and all unexported fields
// outside types that encode and decode themselves.
//
// It must accept every type that an earlier release has accepted, or a stored journal would not open.
// [Encode] finds what it misses.
func CheckType[T any](name string) error {
	return typeChecker{}.check(name, use{planOf(reflect.TypeFor[T]()), true})
}

// use is a type, and whether its values are addressable there. The elements of a map are not.
type use struct {
	*plan
	addressable bool
}

// typeChecker has the types that were visited.
type typeChecker map[use]bool

func (c typeChecker) check(path string, u use) error {
	if c[u] {
		return nil
	}
	c[u] = true

	switch marshals := hasMarshal(u.t) || u.addressable && hasMarshal(reflect.PointerTo(u.t)); {
	case u.kind == reflect.Interface:
		return Loss{path, "is an interface, whose type JSON does not keep: use a concrete type, or json.RawMessage"}
	case u.kind == reflect.Pointer:
		return c.check(path, use{u.elem, true})
	case marshals && !u.decodes:
		return Loss{path, fmt.Sprintf("(%v) has a method for encoding, and needs one for decoding", u.t)}
	case u.ownsFormat():
		for _, f := range u.fields {
			if sf := u.t.Field(f.index); marshals && sf.Anonymous && u.t.NumField() > 1 && hasMarshal(reflect.PointerTo(indirect(f.plan).t)) {
				return Loss{path, fmt.Sprintf("embeds %v, whose encoding would replace that of the other fields: name the field", f.t)}
			}
		}
		return nil
	case u.key != nil && u.key.kind != reflect.String && !isInteger(u.key.kind) && !u.key.ownsFormat():
		return Loss{path, fmt.Sprintf("has keys of type %v, which JSON cannot encode", u.key.t)}
	case u.elem != nil:
		return c.check(path+"[]", use{u.elem, u.kind == reflect.Slice || u.kind == reflect.Array && u.addressable})
	case u.kind == reflect.Struct:
		return c.checkFields(path, u)
	case u.kind == reflect.String || u.kind <= reflect.Float64: // or a bool or an integer
		return nil
	}
	return Loss{path, fmt.Sprintf("has the type %v, which JSON cannot encode", u.t)}
}

func (c typeChecker) checkFields(path string, u use) error {
	const unexported = "is not exported, so JSON would lose it: export it, or mark it with `json:\"-\"`"

	for _, f := range u.fields {
		var err error
		switch path := path + "." + f.goName; {
		case f.sealed:
			err = Loss{path, unexported}
		case f.shadowed:
			err = Loss{path, isShadowed}
		case f.inline:
			err = c.checkFields(path, use{indirect(f.plan), u.addressable || f.kind == reflect.Pointer})
		default:
			err = c.check(path, use{f.plan, u.addressable})
		}
		if err != nil {
			return err
		}
	}

	if len(u.private) > 0 {
		return Loss{path + "." + u.t.Field(u.private[0]).Name, unexported}
	}
	return nil
}

func hasMarshal(t reflect.Type) bool {
	return implements[json.Marshaler](t) || implements[encoding.TextMarshaler](t)
}
