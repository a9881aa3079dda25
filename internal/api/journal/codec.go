package journal

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/outcome"
)

// encode returns the JSON of a value, and the value that is decoded from it. It fails if the round
// trip changes the value.
func encode[T any](value *T) (data []byte, decoded T, err error) {
	err = protect(func() (err error) {
		if data, err = json.Marshal(value); err != nil {
			return err
		}
		if err = decodeCopy(data, value, &decoded); err != nil {
			return err
		}
		return checkDecoded(data, &decoded)
	})
	return data, decoded, err
}

// decodeCopy decodes data, the JSON of value. It fails if a string has changed.
func decodeCopy[T any](data []byte, value, decoded *T) error {
	err := decode(data, decoded)
	if err == nil && changesText(data, value, decoded) {
		return errors.New("a string is not valid UTF-8: use []byte")
	}
	return err
}

// checkDecoded fails if a value that was decoded from data encodes to more or fewer bytes, apart from
// members with zero values. It does not compare the bytes, because a MarshalJSON method may write the
// elements of a set in any order.
func checkDecoded[T any](data []byte, decoded *T) error {
	again, err := json.Marshal(decoded)
	if err == nil && len(again) != len(data) && contentBytes(again) != contentBytes(data) {
		return errors.New("it is different after encoding and decoding")
	}
	return err
}

// contentBytes returns the size of the strings, numbers and true values in JSON. It leaves out zero
// values and the names of members, which omitempty and omitzero can drop without a loss.
func contentBytes(data []byte) (size int) {
	for end, token := range tokens(data) {
		switch token {
		case nil, false, "", json.Number("0"), "0001-01-01T00:00:00Z":
		default:
			if _, isDelim := token.(json.Delim); !isDelim && !bytes.HasPrefix(data[end:], []byte(":")) {
				size += len(fmt.Sprint(token))
			}
		}
	}
	return size
}

// decode is json.Unmarshal, but refuses fields that T does not have. The next write would drop
// them.
func decode[T any](data []byte, value *T) error {
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(value); err != nil {
		return err
	}

	if len(bytes.TrimSpace(data[d.InputOffset():])) > 0 {
		return errors.New("text follows the JSON value")
	}
	return nil
}

// EncodeEvent returns the JSON of an event, and the event as the function gets it. Errors
// match outcome.ErrInvalid or outcome.ErrTooLarge.
func EncodeEvent[Event any](event Event) ([]byte, Event, error) {
	data, decoded, err := encode(&event)
	switch {
	case err != nil:
		err = fmt.Errorf("%w: encode the event: %w", outcome.ErrInvalid, err)
	case len(data) > MaxEvent:
		err = fmt.Errorf("%w: an event of %d bytes, the limit is %d", outcome.ErrTooLarge, len(data), MaxEvent)
	}
	return data, decoded, err
}

// CheckType is checkType with an error that matches outcome.ErrInvalid.
func CheckType[T any](name string) error {
	if err := checkType(name, reflect.TypeFor[T]()); err != nil {
		return fmt.Errorf("%w: %w", outcome.ErrInvalid, err)
	}
	return nil
}

// checkType returns an error if JSON would lose a part of a value of type t, which is called name.
func checkType(name string, t reflect.Type) error {
	return typeChecker{}.check(name, typeUse{t, true})
}

// typeChecker has the types that were visited.
type typeChecker map[typeUse]bool

// typeUse is a type and whether its values are addressable. Map elements are not addressable, so
// encoding/json ignores their methods with a pointer receiver.
type typeUse struct {
	reflect.Type
	addressable bool
}

func (c typeChecker) check(path string, t typeUse) error {
	if c[t] {
		return nil
	}
	c[t] = true

	switch kind := t.Kind(); {
	case kind == reflect.Interface:
		return fmt.Errorf("%s is an interface, whose type JSON does not keep: use a concrete type, or json.RawMessage", path)
	case kind == reflect.Pointer:
		return c.check(path, typeUse{t.Elem(), true})
	case encodes(t) != decodes(t.Type):
		return fmt.Errorf("%s (%v) needs a method for encoding and one for decoding; in a map, use a pointer", path, t.Type)
	case encodes(t):
		return checkEmbedded(path, t)
	case kind == reflect.Slice || kind == reflect.Array:
		return c.check(path+"[]", typeUse{t.Elem(), t.addressable || kind == reflect.Slice})
	case kind == reflect.Map:
		if !isKey(t.Key()) {
			return fmt.Errorf("%s has keys of type %v, which JSON cannot encode", path, t.Key())
		}
		return c.check(path+"[]", typeUse{t.Elem(), false})
	case kind == reflect.Struct:
		return c.checkFields(path, t, make(map[string]bool))
	case kind == reflect.String || kind <= reflect.Float64: // or a bool or an integer
		return nil
	}
	return fmt.Errorf("%s has the type %v, which JSON cannot encode", path, t.Type)
}

// checkFields checks a struct. names collects the member names of its JSON object, including the
// names from embedded structs.
func (c typeChecker) checkFields(path string, t typeUse, names map[string]bool) error {
	for field := range t.Fields() {
		if isHidden(field) {
			continue
		}

		path := path + "." + field.Name
		use := typeUse{field.Type, t.addressable}
		if use.Kind() == reflect.Pointer {
			use = typeUse{use.Elem(), true}
		}
		name, inline := jsonName(field)

		if !field.IsExported() && !(field.Anonymous && field.Type.Kind() == reflect.Struct) {
			return fmt.Errorf("%s is not exported, so JSON would lose it: export it, or mark it with `json:\"-\"`", path)
		}
		if strings.ContainsAny(name, "\"'`\\") {
			return fmt.Errorf("%s has a quote or a backslash in its JSON name, which JSON would change: remove the name from its tag", path)
		}
		if inline {
			name = "embedded " + use.String()
		}
		if names[name] {
			return fmt.Errorf("%s has the same name in JSON as another field", path)
		}
		names[name] = true

		var err error
		if inline {
			err = c.checkFields(path, use, names)
		} else {
			err = c.check(path, use)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// jsonName returns the name of a field in JSON, and whether the field is an embedded struct whose
// fields JSON inlines.
func jsonName(field reflect.StructField) (name string, inline bool) {
	t := field.Type
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}

	tag := strings.Split(field.Tag.Get("json"), ",")
	embeds := field.Anonymous || slices.Contains(tag[1:], "embed")
	return cmp.Or(tag[0], field.Name), embeds && tag[0] == "" && t.Kind() == reflect.Struct
}

// checkEmbedded checks a type that encodes itself. If it has that method from an embedded field, as
// from a time.Time, the method ignores its other fields.
func checkEmbedded(path string, t typeUse) error {
	if t.Kind() != reflect.Struct || t.NumField() == 1 {
		return nil
	}

	for field := range t.Fields() {
		if field.Anonymous && encodes(typeUse{field.Type, field.Type.Kind() != reflect.Pointer}) {
			return fmt.Errorf("%s embeds %v, whose encoding would replace that of the other fields: name the field", path, field.Type)
		}
	}
	return nil
}

func encodes(use typeUse) bool {
	t := use.Type
	if use.addressable {
		t = reflect.PointerTo(t)
	}
	return implements[json.Marshaler](t) || implements[encoding.TextMarshaler](t)
}

// decodes reports whether t decodes itself. A type without a method for encoding does not count,
// because its fields are encoded as usual. Its decoder may only validate input or read older
// versions.
func decodes(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return encodes(typeUse{t, true}) && (implements[json.Unmarshaler](p) || implements[encoding.TextUnmarshaler](p))
}

func isKey(t reflect.Type) bool {
	kind := t.Kind()
	return kind == reflect.String || reflect.Int <= kind && kind <= reflect.Uintptr ||
		implements[encoding.TextMarshaler](t) && implements[encoding.TextUnmarshaler](reflect.PointerTo(t))
}

func implements[Interface any](t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[Interface]())
}
