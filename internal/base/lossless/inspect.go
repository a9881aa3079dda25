package lossless

import (
	"bytes"
	"cmp"
	"math/big"
	"reflect"
	"strconv"
	"time"
)

// inspection looks at a value without decoding it. It finds what the JSON needs in addition, and
// whether there is reason to doubt that the value comes back equal.
type inspection struct {
	trail
	wanted  trait // of the parts that it visits
	living  bool
	dynamic bool // inside an interface, or another part that no comparison enters
	floats  bool // its integers come back as float64
	doubt   bool
	seen    map[address]bool // true if a pointer or a map has led there
}

// address identifies memory. It includes the type, because a struct and its first field have the
// same address. The type of a map is nil.
type address struct {
	at uintptr
	of reflect.Type
}

// suspect notes a likely loss. Inside an interface it is certain, and no comparison would show it.
func (in *inspection) suspect(reason string) {
	if in.doubt = true; in.dynamic {
		in.lose(reason)
	}
}

// note looks for memory that a state has in two places.
func (in *inspection) note(a address, referred bool) {
	if in.seen == nil {
		in.seen = make(map[address]bool)
	}
	before, seen := in.seen[a]
	in.seen[a] = before || referred
	in.doubt = in.doubt || seen && (before || referred)
}

func (in *inspection) needs(p *plan) bool { return in.dynamic || p.traits&in.wanted != 0 }

// amend inspects a value, and returns its JSON with the amendments.
func (in *inspection) amend(p *plan, v reflect.Value, addressable bool, data []byte) []byte {
	if in.wanted = inspected; in.living {
		in.wanted |= referring
	}
	if p.traits&timed != 0 && hasOffset(data) {
		in.wanted |= timed
	}
	return in.visit(p, v, addressable).applyTo(data)
}

// hasOffset reports whether JSON may have a time that is not in UTC. That costs much less than
// visiting the times.
func hasOffset(data []byte) bool {
	for _, sign := range []byte("+-") {
		for rest := data; len(rest) > 0; {
			i := bytes.IndexByte(rest, sign)
			if i < 0 {
				break
			}
			if rest = rest[i+1:]; len(rest) > 2 && rest[2] == ':' {
				return true
			}
		}
	}
	return false
}

// visit inspects v, and returns what its JSON lacks, or nil. addressable is as the encoder sees it.
func (in *inspection) visit(p *plan, v reflect.Value, addressable bool) *amendment {
	if !in.needs(p) {
		return nil
	}
	if in.living && p.target && addressable {
		in.note(address{v.UnsafeAddr(), p.t}, false)
	}
	return in.visitParts(p, v, addressable)
}

func (in *inspection) visitParts(p *plan, v reflect.Value, addressable bool) (a *amendment) {
	switch {
	case in.floats && (p.standard == exact || isInteger(p.kind) && !p.encodes()):
		if !fitsFloat(v) {
			in.suspect(isLargeInteger)
		}
		return nil
	case p.standard == instant:
		if t, _ := reflect.TypeAssert[time.Time](v); hasOddOffset(t) {
			in.suspect(isOddTime)
		}
		return nil
	case p.byValue, p.byPointer && (addressable || p.decodes):
		in.doubt = in.doubt || p.byPointer && !addressable // the encoder may have ignored the method
		return nil
	case p.opaque && hasPrivateData(p, v):
		in.suspect(isOpaque)
	}

	switch p.kind {
	case reflect.Interface:
		if !v.IsNil() {
			outer := in.dynamic
			in.dynamic = true
			in.visitParts(planOf(v.Elem().Type()), v.Elem(), false)
			in.dynamic = outer
		}
	case reflect.Pointer:
		return in.visitTarget(p.elem, v)
	case reflect.Struct:
		return in.visitFields(p, v, addressable)
	case reflect.Map:
		return in.visitEntries(p, v)
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && in.needs(p.elem); i++ {
			in.push(step{index: i})
			if part := in.visit(p.elem, v.Index(i), addressable || p.kind == reflect.Slice); part != nil {
				a = a.with(strconv.Itoa(i), part)
			}
			in.pop()
		}
	}
	return a
}

// visitTarget inspects what a pointer points to.
func (in *inspection) visitTarget(p *plan, pointer reflect.Value) *amendment {
	if pointer.IsNil() {
		return nil
	}
	if in.living && p.target {
		in.note(address{pointer.Pointer(), p.t}, true)
	}

	switch v := pointer.Elem(); { // after null, the pointer itself would be nil
	case p.kind != reflect.Map && p.kind != reflect.Slice, !v.IsNil(), p.encodes():
		return in.visitParts(p, v, true)
	case p.kind == reflect.Map:
		return &amendment{notNull: []byte("{}")}
	}
	empty, _ := jsonOf(reflect.MakeSlice(p.t, 0, 0), legacy)
	return &amendment{notNull: empty}
}

func (in *inspection) visitFields(p *plan, v reflect.Value, addressable bool) (a *amendment) {
	for _, f := range p.fields {
		if !in.needs(f.plan) && !f.isIrregular() {
			continue
		}
		if in.floats && f.quoted && isInteger(indirect(f.plan).kind) { // it is a string in JSON
			continue
		}

		part := v.Field(f.index)
		in.push(step{field: f})
		switch inner := in.visit(f.plan, part, addressable); {
		case f.shadowed:
			if !part.IsZero() {
				in.suspect(isShadowed)
			}
		case f.inline:
			in.doubt = in.doubt || indirect(f.plan).encodes() // the encoder ignores its method here
			if a = a.join(inner); f.kind == reflect.Pointer && !part.IsNil() && (inner == nil || inner.members == nil) {
				if first, written := firstMember(f.elem, part.Elem()); first == nil {
					in.doubt = true
				} else if !written {
					a = a.add(first.name, []byte("null")) // makes the decoder allocate the pointer
				}
			}
		case (f.kind == reflect.Pointer || f.kind == reflect.Map && in.living) && !part.IsNil() && f.omits(part):
			empty := []byte("{}")
			if f.kind == reflect.Pointer || f.encodes() || part.Len() > 0 { // IsZero may have omitted it
				empty, _ = jsonOf(part, legacy)
			}
			a = a.add(f.name, empty)
		case inner != nil:
			a = a.with(f.name, inner)
		}
		in.pop()
	}
	return a
}

func (in *inspection) visitEntries(p *plan, v reflect.Value) (a *amendment) {
	if in.living && !v.IsNil() {
		in.note(address{at: v.Pointer()}, true)
	}
	if v.Len() == 0 || !in.needs(p.elem) {
		return nil
	}

	element, entry := reflect.New(p.elem.t).Elem(), v.MapRange()
	in.push(step{entry: entry})
	for entry.Next() {
		element.SetIterValue(entry)
		if part := in.visit(p.elem, element, false); part != nil {
			a = a.with(keyName(entry.Key()), part)
		}
	}
	in.pop()
	return a
}

// firstMember returns a member of an embedded struct that is not behind a nil pointer, and reports
// whether the encoder writes any member of the struct.
func firstMember(p *plan, v reflect.Value) (first *field, written bool) {
	for _, f := range p.fields {
		switch part := v.Field(f.index); {
		case f.shadowed, f.inline && f.kind == reflect.Pointer && part.IsNil():
		case f.inline:
			inner, written := firstMember(indirect(f.plan), reflect.Indirect(part))
			if first = cmp.Or(first, inner); written || inner != nil && f.kind == reflect.Pointer { // visitFields adds one
				return first, true
			}
		case !f.omits(part):
			return f, true
		default:
			first = cmp.Or(first, f)
		}
	}
	return first, false
}

// omits reports whether the encoder leaves the field out if it has the value v.
func (f *field) omits(v reflect.Value) bool {
	if f.omitZero && f.hasMethods && !v.IsZero() && v.CanInterface() {
		if z, ok := v.Interface().(zeroer); ok && z.IsZero() {
			return true
		}
	}

	switch f.kind {
	case reflect.Map, reflect.Slice, reflect.Array:
		return f.omitEmpty && v.Len() == 0 || f.omitZero && v.IsZero()
	case reflect.Struct:
		return f.omitZero && v.IsZero()
	}
	return (f.omitEmpty || f.omitZero) && v.IsZero()
}

// hasOddOffset reports whether the offset of t has seconds, which RFC 3339 cannot express.
func hasOddOffset(t time.Time) bool {
	_, offset := t.Zone()
	return offset%60 != 0
}

func hasPrivateData(p *plan, v reflect.Value) bool {
	for _, i := range p.private {
		if !v.Field(i).IsZero() {
			return true
		}
	}
	return false
}

// fitsFloat reports whether the JSON of v is anything but an integer that a float64 cannot hold.
func fitsFloat(v reflect.Value) bool {
	text, _ := jsonOf(v, legacy)
	n, isInteger := new(big.Int).SetString(string(text), 10)
	if !isInteger {
		return true
	}
	_, accuracy := n.Float64()
	return accuracy == big.Exact
}
