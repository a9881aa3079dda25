package lossless

import "reflect"

// FillOmitted sets each field of a struct that data omits to its value in defaults. value was decoded
// from data, and afterwards shares memory with defaults. A map or a slice in data replaces its default
// whole, as does a type that both encodes and decodes itself.
//
// An omitted field with omitempty or omitzero stays zero, because that is how its zero is stored,
// unless it is a pointer. FillOmitted returns the paths of such fields whose default is not zero.
func FillOmitted[T any](data []byte, value, defaults *T) (zeroed []string) {
	var f filler
	f.fill(planOf(reflect.TypeFor[T]()), "", data, reflect.ValueOf(value).Elem(), reflect.ValueOf(defaults).Elem())
	return f.zeroed
}

type filler struct{ zeroed []string }

func (fl *filler) fill(p *plan, path string, text []byte, v, def reflect.Value) {
	switch kind := kindOf(text); {
	case p.ownsFormat(), def.IsZero():
	case p.kind == reflect.Pointer && !v.IsNil():
		fl.fill(p.elem, path, text, v.Elem(), def.Elem())
	case p.kind == reflect.Struct && (kind == '{' || kind == 'n'):
		stored := make(map[*field][]byte)
		for _, m := range split(text) {
			stored[p.member(m.name)] = m.value
		}
		if p.rest != nil {
			stored[p.rest] = stored[nil]
		}
		fl.fillFields(p, path, stored, v, def)
	}
}

// fillFields fills a struct, or one that it embeds.
func (fl *filler) fillFields(p *plan, path string, stored map[*field][]byte, v, def reflect.Value) {
	for sf := range p.t.Fields() {
		if part := v.Field(sf.Index[0]); IsHidden(sf) && part.CanSet() && part.IsZero() {
			part.Set(def.Field(sf.Index[0]))
		}
	}

	for _, f := range p.fields {
		part, def, text := v.Field(f.index), def.Field(f.index), stored[f]
		switch f.kind {
		case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Interface:
		default:
			if kindOf(text) == 'n' && !f.decodes { // the decoder skips it
				text = nil
			}
		}

		switch {
		case def.IsZero(), f.sealed, indirect(f.plan).standard == mutex:
		case f.inline:
			if f.kind == reflect.Pointer && part.IsNil() {
				part.Set(reflect.New(f.elem.t))
			}
			fl.fillFields(indirect(f.plan), path, stored, reflect.Indirect(part), reflect.Indirect(def))
		case text != nil:
			fl.fill(f.plan, fieldPath(path, f.name), text, part, def)
		case !part.IsZero() || !part.CanSet(): // the struct's decoder has set it
		case f.kind == reflect.Pointer || !f.omitEmpty && !f.omitZero:
			part.Set(def)
		case !f.omits(def):
			fl.zeroed = append(fl.zeroed, fieldPath(path, f.name))
		}
	}
}

func fieldPath(outer, name string) string {
	if outer == "" {
		return name
	}
	return outer + "." + name
}
