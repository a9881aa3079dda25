package lossless

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"reflect"
	"slices"
)

// minOutlined is the size in bytes from which an object or an array is updated member by member. A
// smaller one is decoded whole.
const minOutlined = 256

// Match is text that two versions of JSON share, with its offset in each.
type Match struct{ Old, Next, Length int }

// CanMirror reports whether a [Mirror] works for type T, which [CheckType] has accepted. It does
// unless a part of T is hidden from JSON, has its own method for encoding or decoding, or is a map
// whose keys can have the same name.
func CanMirror[T any]() bool { return planOf(reflect.TypeFor[T]()).isTransparent(map[*plan]bool{}) }

func (p *plan) isTransparent(seen map[*plan]bool) bool {
	switch {
	case seen[p], p.standard == exact, p.standard == rawJSON, p.standard == instant:
		return true
	case p.encodes(), p.decodes, p.key != nil && !p.key.isPlainKey() && p.key.standard != exact:
		return false
	}

	seen[p] = true
	if p.kind == reflect.Struct && slices.ContainsFunc(slices.Collect(p.t.Fields()), IsHidden) {
		return false
	}
	return (p.elem == nil || p.elem.isTransparent(seen)) &&
		!slices.ContainsFunc(p.fields, func(f *field) bool { return !f.isTransparent(seen) })
}

// Mirror keeps a value equal to a JSON text that changes, and decodes only the members that have
// changed. The zero value is ready. It is not safe for concurrent use.
type Mirror[T any] struct {
	// Value is what [DecodeKnown] gives for the text. Only the Mirror may change it.
	Value T

	text    []byte
	outline []part // of text; nil until it is needed
}

// part is the outline of a member of an object, or of an element of an array.
type part struct {
	size  int    // with its name, and the comma or bracket that follows
	name  int    // the size of its quoted name with the colon; 0 in an array
	parts []part // of its value; nil until they are needed
}

// Update makes Value equal to next, which [EncodeState] has returned, and retains that text. matches
// is the text that next shares with the text of the previous call. The matches ascend in both texts,
// and do not overlap. After an error, the Mirror is of no further use.
func (m *Mirror[T]) Update(next []byte, matches []Match) error {
	u := update{old: m.text, next: next, matches: matches, decoder: new(jsontext.Decoder)}
	p, v := planOf(reflect.TypeFor[T]()), reflect.ValueOf(&m.Value).Elem()

	if m.text = next; u.canEnter(p, part{size: len(u.old)}, 0, 0) {
		m.outline, _ = u.container(p, v, m.outline, 0, 0)
		return u.err
	}

	m.outline = nil
	v.SetZero()
	return DecodeKnown(next, &m.Value)
}

// update is one call of Mirror.Update. It goes through both texts from left to right. Offsets in the
// old text are called was, and those in the next text at.
type update struct {
	old, next []byte
	matches   []Match // that do not end before the current offset
	decoder   *jsontext.Decoder
	err       error // the first
}

// edit is the difference between two versions of an object or an array.
type edit struct {
	removed []member // only of an object; their values are null
	added   []member // a member that has changed is removed and added
	runs    []run    // only of an array
}

// run is a series of elements that an array keeps, with the index of the first in each version.
type run struct{ old, next, length int }

// container updates v, whose old text is the object or array at was, with the outline old. It
// returns the outline and the end of the next text.
func (u *update) container(p *plan, v reflect.Value, old []part, was, at int) (next []part, end int) {
	for p.kind == reflect.Pointer {
		p, v = p.elem, v.Elem()
	}
	if old == nil {
		old = outlineOf(u.old[was:])
	}

	var e edit
	i, isArray := 0, p.kind == reflect.Slice
	removeBefore := func(offset int) {
		for ; i < len(old) && was+old[i].size <= offset; was, i = was+old[i].size, i+1 {
			if !isArray {
				e.removed = append(e.removed, nullMember(u.old[was:][:old[i].name]))
			}
		}
	}

	next = make([]part, 0, len(old)+1)
	was, at = was+1, at+1
	for more := true; more && u.err == nil; more = u.next[at-1] == ',' {
		from, shared := u.origin(at)
		removeBefore(from)
		unchanged := i < len(old) && from == was && shared >= old[i].size
		if !unchanged && !isArray { // the start of a name may match that of another member
			from, _ = u.origin(at + len(u.valueAt(at)))
			removeBefore(from)
		}

		var kept part
		switch {
		case unchanged:
			kept = old[i]
		case i < len(old) && u.canEnter(p.child(u.old[was:][:old[i].name]), old[i], was, at):
			kept = u.enter(p, v, i, old[i], was, at)
		default:
			m, added := u.read(at, isArray)
			e.added, next, at = append(e.added, m), append(next, added), at+added.size
			continue
		}

		if isArray {
			e.keep(i, len(next))
		}
		next, at = append(next, kept), at+kept.size
		was, i = was+old[i].size, i+1
	}
	removeBefore(len(u.old))

	switch {
	case u.err != nil:
	case isArray:
		u.editSlice(v, e, len(next))
	default:
		u.editObject(p, v, e)
	}
	return next, at
}

// nullMember returns a member with the value null. name is quoted, and has its colon.
func nullMember(name []byte) member {
	return member{quoted: name[:len(name)-len(":")], value: []byte("null")}
}

// outlineOf returns the outline of the compact object or array with which text begins.
func outlineOf(text []byte) []part {
	members := split(text)
	parts := make([]part, len(members))
	for i, m := range members {
		if m.quoted != nil {
			parts[i].name = len(m.quoted) + len(":")
		}
		parts[i].size = parts[i].name + len(m.value) + len(",")
	}
	return parts
}

// origin returns where the text at an offset was, and how many bytes are the same from there. For
// new text, it returns the origin of the next text that is not new, and 0.
func (u *update) origin(at int) (was, shared int) {
	for len(u.matches) > 0 && u.matches[0].Next+u.matches[0].Length <= at {
		u.matches = u.matches[1:]
	}
	if len(u.matches) == 0 {
		return len(u.old), 0
	}

	m := u.matches[0]
	if at < m.Next {
		return m.Old, 0
	}
	return m.Old + at - m.Next, m.Next + m.Length - at
}

// canEnter reports whether the member at was and the one at at are two versions of a large object or
// array, neither of which is empty. p is the plan of the member's value.
func (u *update) canEnter(p *plan, old part, was, at int) bool {
	if old.size-old.name < minOutlined || !bytes.HasPrefix(u.next[at:], u.old[was:][:old.name+1]) {
		return false
	}
	for p.kind == reflect.Pointer {
		p = p.elem
	}

	switch next := u.next[at+old.name:]; {
	case p.decodes, next[0] != '{' && next[0] != '[', next[1] == '}', next[1] == ']':
		return false
	case p.kind == reflect.Struct:
		return p.rest == nil && !slices.ContainsFunc(p.members, func(f *field) bool { return !p.canSet(f) })
	}
	return p.kind == reflect.Map || p.kind == reflect.Slice
}

// canSet reports whether a member of a struct is exported, and not behind an embedded pointer.
func (p *plan) canSet(f *field) bool {
	t := p.t
	for _, index := range f.path[:len(f.path)-1] {
		if t = t.Field(index).Type; t.Kind() == reflect.Pointer {
			return false
		}
	}
	return t.Field(f.index).IsExported()
}

// child returns the plan of a member's value. name is the quoted name, and may have the colon.
func (p *plan) child(name []byte) *plan {
	if p.kind == reflect.Struct {
		return p.quotedMember(name).plan
	}
	return p.elem
}

func (p *plan) quotedMember(quoted []byte) *field {
	name, _ := jsontext.AppendUnquote(nil, bytes.TrimSuffix(quoted, []byte(":")))
	return p.member(string(name))
}

// enter updates the member of v that had the index i, and returns its next outline.
func (u *update) enter(p *plan, v reflect.Value, i int, old part, was, at int) part {
	var key, value reflect.Value
	name := u.old[was:][:old.name]
	switch p.kind {
	case reflect.Slice:
		value = v.Index(i)
	case reflect.Struct:
		value = v.FieldByIndex(p.quotedMember(name).path)
	default:
		keys := u.keysOf(p, []member{nullMember(name)})
		if u.err != nil {
			return old
		}
		key, value = keys[0], reflect.New(p.elem.t).Elem()
		value.Set(v.MapIndex(key))
	}

	parts, end := u.container(p.child(name), value, old.parts, was+old.name, at+old.name)
	if key.IsValid() {
		v.SetMapIndex(key, value)
	}
	return part{size: end - at + len(","), name: old.name, parts: parts}
}

// read returns the member of the next text that begins at an offset.
func (u *update) read(at int, isElement bool) (m member, p part) {
	if !isElement {
		m.quoted = u.valueAt(at)
		p.name = len(m.quoted) + len(":")
	}
	m.value = u.valueAt(at + p.name)
	p.size = p.name + len(m.value) + len(",")
	return m, p
}

func (u *update) valueAt(at int) []byte {
	u.decoder.Reset(bytes.NewBuffer(u.next[at:]), legacy)
	value, err := u.decoder.ReadValue()
	u.fail(err)
	return u.next[at:][:len(value)]
}

func (u *update) fail(err error) {
	if u.err == nil {
		u.err = err
	}
}

// keep notes that an array keeps an element.
func (e *edit) keep(old, next int) {
	if n := len(e.runs); n > 0 && e.runs[n-1].old+e.runs[n-1].length == old && e.runs[n-1].next+e.runs[n-1].length == next {
		e.runs[n-1].length++
	} else {
		e.runs = append(e.runs, run{old, next, 1})
	}
}

// editSlice replaces v by a slice of this length.
func (u *update) editSlice(v reflect.Value, e edit, length int) {
	added := reflect.New(v.Type()).Elem()
	if u.decode('[', e.added, added); u.err != nil {
		return
	}

	all := reflect.MakeSlice(v.Type(), 0, length)
	for _, r := range e.runs {
		gap := r.next - all.Len()
		all = reflect.AppendSlice(reflect.AppendSlice(all, added.Slice(0, gap)), v.Slice(r.old, r.old+r.length))
		added = added.Slice(gap, added.Len())
	}
	v.Set(reflect.AppendSlice(all, added))
}

// editObject changes the struct or the map v.
func (u *update) editObject(p *plan, v reflect.Value, e edit) {
	if p.kind == reflect.Map {
		for _, key := range u.keysOf(p, e.removed) {
			v.SetMapIndex(key, reflect.Value{})
		}
	} else {
		for _, m := range e.removed {
			v.FieldByIndex(p.quotedMember(m.quoted).path).SetZero()
		}
	}
	u.decode('{', e.added, v)
}

// keysOf returns the keys of a map that the names of members stand for. Their values are null.
func (u *update) keysOf(p *plan, members []member) []reflect.Value {
	keys := reflect.New(p.t).Elem()
	u.decode('{', members, keys)
	return keys.MapKeys()
}

// decode adds members to v.
func (u *update) decode(kind jsontext.Kind, members []member, v reflect.Value) {
	if len(members) > 0 {
		u.fail(json.Unmarshal(join(kind, members), v.Addr().Interface(), knownOnly))
	}
}
