// Package drawn draws types and values for tests of what JSON keeps, and describes values without
// the help of JSON.
package drawn

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"time"
)

// Money has unexported data, and the methods of encoding/json/v2.
type Money struct{ cents int64 }

// MarshalJSONTo writes the cents.
func (m Money) MarshalJSONTo(e *jsontext.Encoder) error { return jsonv2.MarshalEncode(e, m.cents) }

// UnmarshalJSONFrom reads the cents.
func (m *Money) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return jsonv2.UnmarshalDecode(d, &m.cents)
}

// Label has unexported data, and the methods of encoding/json on its pointer.
type Label struct{ text string }

// MarshalJSON replaces invalid UTF-8.
func (l *Label) MarshalJSON() ([]byte, error) { return json.Marshal(l.text) }

// UnmarshalJSON reads the text.
func (l *Label) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &l.text) }

// Stock is a number whose decoder refuses negative values.
type Stock int

// UnmarshalJSONFrom refuses a negative number.
func (s *Stock) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	if err := jsonv2.UnmarshalDecode(d, (*int)(s)); err != nil || *s >= 0 {
		return err
	}
	return errors.New("a stock cannot be negative")
}

// Rounded is a number whose encoder rounds it.
type Rounded float64

// MarshalJSON drops the fraction.
func (r Rounded) MarshalJSON() ([]byte, error) { return json.Marshal(math.Round(float64(r))) }

// UnmarshalJSON reads any number.
func (r *Rounded) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, (*float64)(r)) }

// Folded is a key whose text ignores case.
type Folded struct{ Name string }

// MarshalText writes the name in lower case.
func (f Folded) MarshalText() ([]byte, error) { return []byte(strings.ToLower(f.Name)), nil }

// UnmarshalText reads the name.
func (f *Folded) UnmarshalText(text []byte) error { f.Name = string(text); return nil }

// User has a method on its pointer that hides a field.
type User struct{ Name, Password string }

// MarshalJSON omits the password.
func (u *User) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]string{"Name": u.Name}) }

// Opaque has only unexported data.
type Opaque struct{ n int }

// Type returns a type with at most this many levels of structs, pointers, slices and maps.
func (s *Source) Type(depth int) reflect.Type {
	if depth == 0 || s.oneIn(5) {
		return s.leaf()
	}

	switch s.rand.IntN(8) {
	case 0, 1:
		if t := s.Type(depth - 1); !s.Harmless || t.Kind() != reflect.Pointer && t.Kind() != reflect.Interface {
			return reflect.PointerTo(t)
		}
	case 2:
		return reflect.SliceOf(s.Type(depth - 1))
	case 3:
		return reflect.ArrayOf(2, s.Type(depth-1))
	case 4:
		key := pick[any](s, "", "", 0, uint8(0), time.Time{}, netip.Addr{}, Folded{})
		return reflect.MapOf(reflect.TypeOf(key), s.Type(depth-1))
	}
	return s.structType(depth)
}

func (s *Source) leaf() reflect.Type {
	switch {
	case s.oneIn(12):
		return reflect.TypeFor[any]()
	case s.oneIn(2):
		return reflect.TypeOf(pick[any](s, "", 0, uint64(0), 0.0, false, []byte{}, time.Time{}, netip.Addr{}))
	}
	return reflect.TypeOf(pick[any](s, "", 0, time.Time{}, big.Int{}, Money{}, Label{}, Stock(0), Rounded(0), User{}, Opaque{}))
}

func (s *Source) structType(depth int) reflect.Type {
	fields := make([]reflect.StructField, 1+s.rand.IntN(3))
	for i := range fields {
		s.names++
		f := reflect.StructField{Name: fmt.Sprint("F", s.names)}
		mayEmbed := i < len(fields)-1 || !s.Harmless // an embedded pointer needs a member of its own
		if f.Anonymous = mayEmbed && depth > 1 && s.oneIn(3); f.Anonymous {
			f.Type = s.structType(depth - 1)
			f.Type = pick(s, f.Type, reflect.PointerTo(f.Type))
		} else {
			name := pick(s, "", strings.ToLower(f.Name))
			if s.harms() {
				name = "same"
			}
			f.Type = s.Type(depth - 1)
			f.Tag = reflect.StructTag(`json:"` + name + pick(s, "", ",omitempty", ",omitzero", ",omitempty,omitzero") + `"`)
		}
		fields[i] = f
	}
	return reflect.StructOf(fields)
}
