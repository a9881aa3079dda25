package lossless

import (
	"bytes"
	"encoding/json/jsontext"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// member is a member of an object, or an element of an array. Its slices are parts of the whole.
type member struct {
	name          string
	quoted, value []byte // quoted is the name as it was written; nil in an array
}

func newDecoder(text []byte) *jsontext.Decoder {
	return jsontext.NewDecoder(bytes.NewBuffer(text), legacy)
}

func kindOf(text []byte) jsontext.Kind { return jsontext.Value(text).Kind() }

// split returns the members of an object or an array of valid JSON.
func split(text []byte) (all []member) {
	d := newDecoder(text)
	next := func() []byte {
		value, _ := d.ReadValue()
		end := int(d.InputOffset())
		return text[end-len(value) : end : end]
	}

	open, _ := d.ReadToken()
	for isObject := open.Kind() == '{'; hasMore(d); {
		var m member
		if isObject {
			m.quoted = next()
			name, _ := jsontext.AppendUnquote(nil, m.quoted) // replaces invalid UTF-8, as the decoder does
			m.name = string(name)
		}
		m.value = next()
		all = append(all, m)
	}
	return all
}

func hasMore(d *jsontext.Decoder) bool {
	k := d.PeekKind()
	return k != '}' && k != ']' && k != jsontext.KindInvalid
}

// join undoes split.
func join(kind jsontext.Kind, all []member) []byte {
	text := []byte{byte(kind)}
	for i, m := range all {
		if i > 0 {
			text = append(text, ',')
		}
		if kind == '{' {
			text = append(append(text, m.quoted...), ':')
		}
		text = append(text, m.value...)
	}

	if kind == '{' {
		return append(text, '}')
	}
	return append(text, ']')
}

func quote(name string) []byte {
	quoted, _ := jsontext.AppendQuote(nil, name)
	return quoted
}

// essence returns a text that is the same for JSON with the same content. It ignores the order of
// elements, because a set may write them in any order, and members with zero values, which
// omitempty and omitzero drop without a loss.
func essence(text []byte) string {
	switch kind := kindOf(text); kind {
	case '{', '[':
		var parts []string
		for _, m := range split(text) {
			if value := essence(m.value); kind == '[' || value != "" {
				parts = append(parts, strconv.Quote(m.name)+value)
			}
		}
		if slices.Sort(parts); len(parts) > 0 {
			return string(kind) + strings.Join(parts, ",") + ")"
		}
	case '"':
		if s, _ := jsontext.AppendUnquote(nil, text); len(s) > 0 && string(s) != "0001-01-01T00:00:00Z" {
			return strconv.Quote(string(s))
		}
	case '0':
		n, ok := new(big.Rat).SetString(string(text))
		if !ok {
			return string(text)
		}
		if f, exact := n.Float64(); exact { // it comes back with the fewest digits that identify it
			n.SetString(strconv.FormatFloat(f, 'g', -1, 64))
		}
		if n.Sign() != 0 {
			return n.String()
		}
	case 't':
		return "true"
	}
	return ""
}

// amendment is what the JSON of a value needs in addition, so that an empty map or a pointer does not
// come back as nil. The nil amendment is empty.
type amendment struct {
	notNull []byte                // replaces null
	members []byte                // go to the end of an object; each begins with a comma
	parts   map[string]*amendment // by name or index
}

func (a *amendment) orNew() *amendment {
	if a == nil {
		return new(amendment)
	}
	return a
}

func (a *amendment) add(name string, value []byte) *amendment {
	a = a.orNew()
	a.members, _ = jsontext.AppendQuote(append(slices.Grow(a.members, len(name)+len(value)+4), ','), name)
	a.members = append(append(a.members, ':'), value...)
	return a
}

func (a *amendment) with(name string, part *amendment) *amendment {
	if a = a.orNew(); a.parts == nil {
		a.parts = make(map[string]*amendment)
	}
	a.parts[name] = part
	return a
}

// join adds the amendment of an embedded struct.
func (a *amendment) join(inner *amendment) *amendment {
	if inner == nil {
		return a
	}

	a = a.orNew()
	a.members = append(a.members, inner.members...)
	for name, part := range inner.parts {
		a.with(name, part)
	}
	return a
}

// applyTo returns the amended text. It reads the text at most once, and moves nothing, so that the
// patch of a journal stays small when a map becomes empty.
func (a *amendment) applyTo(text []byte) []byte {
	if a == nil {
		return text
	}

	s := splicer{text: text, out: make([]byte, 0, len(text)+len(text)/8)}
	if a.parts == nil {
		s.finish(a, len(text))
	} else {
		s.read(newDecoder(text), a)
	}
	return append(s.out, text[s.copied:]...)
}

type splicer struct {
	text, out []byte
	copied    int // the bytes of text that out accounts for
}

// read reads the next value, and amends it.
func (s *splicer) read(d *jsontext.Decoder, a *amendment) {
	if kind := d.PeekKind(); a == nil || a.parts == nil || kind != '{' && kind != '[' {
		_, _ = d.ReadValue()
	} else {
		_, _ = d.ReadToken()
		var name []byte
		for i := int64(0); hasMore(d); i++ {
			if kind == '[' {
				name = strconv.AppendInt(name[:0], i, 10)
			} else {
				quoted, _ := d.ReadValue()
				name, _ = jsontext.AppendUnquote(name[:0], quoted)
			}
			s.read(d, a.parts[string(name)])
		}
		_, _ = d.ReadToken()
	}

	if a != nil {
		s.finish(a, int(d.InputOffset()))
	}
}

// finish amends the value that ends at this offset.
func (s *splicer) finish(a *amendment, end int) {
	switch value := s.text[:end]; {
	case a.notNull != nil && bytes.HasSuffix(value, []byte("null")):
		s.out = append(append(s.out, value[s.copied:end-len("null")]...), a.notNull...)
		s.copied = end
	case a.members != nil && value[end-1] == '}':
		members := a.members
		if value[end-2] == '{' {
			members = members[len(","):]
		}
		s.out = append(append(s.out, value[s.copied:end-1]...), members...)
		s.copied = end - 1
	}
}
