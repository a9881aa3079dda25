// Package lossless encodes the values of keys, calls and journals as JSON, and refuses a value that
// would not come back equal. It writes what encoding/json writes, so any program can decode it.
//
// Equal is what a user of JSON expects:
//
//   - Nil and empty slices and maps may become each other.
//   - A time keeps its instant and its offset, but not the rules of its zone.
//   - Inside an interface, only the JSON must be equal, and a float64 must hold each integer.
//   - Fields with the tag `json:"-"` do not count. Neither do the unexported fields of a struct that
//     also has exported ones.
//   - A type with methods for both encoding and decoding decides what it stores of its unexported
//     fields. Its exported fields and its JSON must be equal.
//
// A check has up to three steps, and the plan of a type (plan.go) says which of them it needs. For
// most types it is enough that the encoder, which refuses invalid UTF-8, succeeds. Types with times
// or pointers also need an inspection of the value (inspect.go). If that leaves a doubt, or a part has
// its own methods, the JSON is decoded and compared with the value (compare.go).
//
// unknown.go and defaults.go deal with JSON that another version of a type has written. mirror.go
// keeps a decoded copy of JSON that changes. All functions are safe for concurrent use, and block only
// in the methods of the value.
package lossless

import (
	"bytes"
	"encoding"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
)

// Rule says how a value is used. The zero Rule is for a value that is stored, as in a key. Combine
// rules with |.
type Rule uint8

const (
	// ByPointer encodes the value through a pointer, so that methods with a pointer receiver apply.
	// Otherwise they apply only if the value does not come back equal without them.
	ByPointer Rule = 1 << iota
	// KnownOnly is for JSON that is read with [DecodeKnown].
	KnownOnly
	// Sent is for a value whose receiver has a type of its own. It allows parts that only another type
	// can decode, such as a value with MarshalText and no UnmarshalText.
	Sent
	// living is for a value that the program continues to change; see [EncodeState].
	living
)

var (
	legacy    = json.JoinOptions(jsonv1.DefaultOptionsV1())
	validText = json.JoinOptions(legacy, jsontext.AllowInvalidUTF8(false))
	knownOnly = json.JoinOptions(legacy, json.RejectUnknownMembers(true))

	// viaPointers also calls methods with a pointer receiver on values that are not addressable.
	viaPointers = json.JoinOptions(json.WithMarshalers(json.JoinMarshalers(
		json.MarshalToFunc(viaPointer[json.MarshalerTo]),
		json.MarshalToFunc(viaPointer[json.Marshaler]),
		json.MarshalToFunc(viaPointer[encoding.TextAppender]),
		json.MarshalToFunc(viaPointer[encoding.TextMarshaler]),
	)))
)

// viaPointer skips a type without a decoder: its method is for other readers, and may hide fields.
func viaPointer[Method any](e *jsontext.Encoder, pointer Method) error {
	if p := planOf(reflect.TypeOf(pointer).Elem()); !p.byPointer || !p.decodes {
		return errors.ErrUnsupported
	}
	return json.MarshalEncode(e, pointer, json.WithMarshalers(nil))
}

// Loss is a part of a value that JSON would change.
type Loss struct {
	Path   string // as in `state.Accounts["ann"].Balance`
	Reason string // continues the path, and ends with a remedy
}

// Error implements error.
func (l Loss) Error() string { return l.Path + " " + l.Reason }

// IsSharing reports whether the loss is a pointer or map that a state has in two places.
func (l Loss) IsSharing() bool { return l.Reason == isShared }

// Encoded is a value with its JSON.
type Encoded[T any] struct {
	Data    []byte
	Decoded *T     // from Data; nil if the check did not need it
	Losses  []Loss // only from EncodeState
}

// Encode returns the JSON of *value. It fails if that would not come back equal. The error has the
// path of the field, which begins with name, and a remedy.
func Encode[T any](rule Rule, name string, value *T) (Encoded[T], error) {
	e, err := encode(rule, name, value)
	if err == nil && len(e.Losses) > 0 {
		return Encoded[T]{}, e.Losses[0]
	}
	return e, err
}

// EncodeState is [Encode] for the state of a journal, which the program continues to change. So a
// pointer or map in two places is a loss too, and an empty map is written despite omitempty. The
// caller judges the losses; an error means that there is no JSON that can be decoded.
func EncodeState[T any](state *T) (Encoded[T], error) {
	return encode(ByPointer|KnownOnly|living, "state", state)
}

// DecodeKnown is json.Unmarshal, but fails at a member for which the type has no field.
func DecodeKnown[T any](data []byte, value *T) error { return json.Unmarshal(data, value, knownOnly) }

func encode[T any](rule Rule, name string, value *T) (Encoded[T], error) {
	e, err := encodeValue(rule, name, reflect.ValueOf(value))
	decoded, _ := e.decoded.(*T)
	return Encoded[T]{e.data, decoded, e.losses}, err
}

// encoded is Encoded without its type.
type encoded struct {
	data    []byte
	decoded any
	losses  []Loss
}

func encodeValue(rule Rule, name string, pointer reflect.Value) (encoded, error) {
	p := planOf(pointer.Type().Elem())
	if e, err := attempt(p, rule, name, pointer, nil); err == nil && len(e.losses) == 0 {
		return e, nil
	}
	return attempt(p, rule, name, pointer, viaPointers)
}

// attempt encodes and checks a value. methods is nil or viaPointers.
func attempt(p *plan, rule Rule, name string, pointer reflect.Value, methods json.Options) (e encoded, err error) {
	live, in := pointer.Elem(), inspection{root: name, living: rule&living != 0}
	e.data, err = p.marshal(rule, pointer, validText, methods)
	invalidText := err != nil
	if invalidText {
		in.doubt = true // raw JSON keeps even invalid text, so the comparison decides
		if e.data, err = p.marshal(rule, pointer, legacy, methods); err != nil {
			return encoded{}, fmt.Errorf("%s cannot be encoded: %w; %s", in.locate(p, live, legacy), err, otherValue)
		}
	}

	e.data = in.amend(p, live, rule&ByPointer != 0, e.data)
	if !in.doubt && p.traits&unproven == 0 {
		return e, nil
	}

	decoded, options := reflect.New(p.t), legacy
	if rule&KnownOnly != 0 {
		options = knownOnly
	}
	err = tryDecode(e.data, decoded.Interface(), options)

	covered := false
	if err == nil && !in.doubt {
		again, err := p.marshal(rule, decoded, legacy, methods)
		covered = err == nil && bytes.Equal(again, e.data)
	}
	c := comparison{trail: in.trail, living: in.living, replaced: bytes.Contains(e.data, []byte("\ufffd"))}
	c.skipOneWay = err != nil && rule&Sent != 0 && p.traits&oneWay != 0
	c.compare(p, live, decoded.Elem(), covered)
	if c.skipOneWay && invalidText && c.replaced { // in a part that was skipped, unless it is a loss already
		c.losses = append(c.losses, Loss{c.locate(p, live, validText), isNotText})
	}

	if err != nil && !c.skipOneWay {
		if len(c.losses) > 0 {
			name = c.losses[0].Path
		}
		return encoded{}, fmt.Errorf("%s cannot be decoded from its JSON: %w; %s", name, err, otherValue)
	}
	return encoded{e.data, decoded.Interface(), c.losses}, nil
}

// tryDecode is json.Unmarshal, which continues after an error. A panic becomes an error: the program
// has asked only for encoding, and the decoder of an embedded pointer is called on nil.
func tryDecode(data []byte, pointer any, options json.Options) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("a method for decoding panics: %v", cause)
		}
	}()
	return json.Unmarshal(data, pointer, options)
}

// marshal encodes the value of the plan's type that pointer leads to.
func (p *plan) marshal(rule Rule, pointer reflect.Value, text, methods json.Options) ([]byte, error) {
	value := pointer.Interface()
	if rule&ByPointer == 0 && p.traits&inspected != 0 { // for other types it makes no difference, and costs two copies
		value = pointer.Elem().Interface()
	}
	if p.traits&recursive == 0 {
		return json.Marshal(value, text, methods)
	}

	// The encoder lets an empty array or object exceed by one the depth that the decoder reads.
	data, err := json.Marshal([1]any{value}, text, methods)
	if err != nil {
		return nil, err
	}
	return data[1 : len(data)-1], nil
}

// jsonOf encodes a part of a value, with the methods of all pointers.
func jsonOf(v reflect.Value, text json.Options) ([]byte, error) {
	if !v.CanInterface() { // an embedded struct of an unexported type
		return nil, nil
	}
	return json.Marshal(v.Interface(), text, viaPointers)
}
