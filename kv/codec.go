package kv

import (
	"encoding/json"
	"fmt"

	"github.com/kith-go/kith/internal/base/lossless"
)

// Codec encodes and decodes values of type T. It is safe for concurrent use and does not retain its
// parameters or results. A view does not check what a codec of your own returns.
type Codec[T any] interface {
	Encode(value T) ([]byte, error)
	Decode(data []byte) (T, error)
}

// JSON returns the codec that uses encoding/json. It is the default of [Typed].
//
// Encode refuses a value that would not come back equal, such as a string that is not UTF-8, or a
// struct whose data is all unexported. The error has the path of the field, and a remedy. Equal is what
// a user of JSON expects:
//   - Nil and empty slices and maps may become each other.
//   - A time keeps its instant and its offset, but not the rules of its zone.
//   - Inside an interface, only the JSON must be equal, and a float64 must hold each integer.
//   - Fields with the tag `json:"-"` are not stored. Neither are the unexported fields of a struct
//     that also has exported ones.
//   - A type with methods for both encoding and decoding decides what it stores of its unexported
//     fields.
//
// Methods with a pointer receiver apply as in json.Marshal(value), and also where the value would not
// come back equal without them, as for a big.Int. To check a value with interfaces or with such
// methods, Encode decodes it, which costs several times as much as encoding.
//
// kith does not check a codec of your own.
func JSON[T any]() Codec[T] { return jsonCodec[T]{} }

type jsonCodec[T any] struct{}

func (jsonCodec[T]) Encode(value T) ([]byte, error) {
	e, err := lossless.Encode(0, "value", &value)
	if err != nil {
		return nil, err
	}
	return e.Data, nil
}

func (jsonCodec[T]) Decode(data []byte) (value T, err error) {
	err = json.Unmarshal(data, &value)
	return value, err
}

// usableCodec returns codec, or JSON if that is nil.
func usableCodec[T any](codec Codec[T]) Codec[T] {
	if codec == nil {
		return JSON[T]()
	}
	return codec
}

// document is a decoded value, and how its JSON differs from its type. With a codec of the program's
// own, only the value is set.
type document[T any] struct {
	value   T
	unknown []byte   // the JSON, if it may have members that T does not know
	zeroed  []string // the omitted fields that cannot take their defaults
}

// readDocument decodes data. If defaults is not nil, it has the values of omitted fields.
func readDocument[T any](codec Codec[T], data []byte, defaults *T) (d document[T], err error) {
	switch c := codec.(type) {
	case encryptedCodec[T]:
		if data, _, err = c.keyring.decrypt(data); err != nil {
			return d, err
		}
		return readDocument(c.codec, data, defaults)
	case jsonCodec[T]:
		var unknown bool
		if d.value, unknown, err = lossless.Decode[T](data); err != nil {
			return d, err
		}
		if unknown {
			d.unknown = data
		}
		if defaults != nil {
			value := d.value // spares the other calls an allocation
			d.zeroed = lossless.FillOmitted(data, &value, defaults)
			d.value = value
		}
		return d, nil
	}

	d.value, err = codec.Decode(data)
	return d, err
}

// writeDocument encodes a value, with the unknown members of the document that it replaces.
func writeDocument[T any](codec Codec[T], value T, unknown []byte) ([]byte, error) {
	if unknown == nil {
		return codec.Encode(value)
	}
	if c, ok := codec.(encryptedCodec[T]); ok {
		plain, err := writeDocument(c.codec, value, unknown)
		if err != nil {
			return nil, err
		}
		return c.keyring.encrypt(plain)
	}

	data, err := codec.Encode(value)
	if err != nil {
		return nil, err
	}
	if data, err = lossless.KeepUnknown[T](unknown, data); err != nil {
		return nil, fmt.Errorf("%w: keep the field in the type, or use Get and Set with IfRevision", err)
	}
	return data, nil
}
