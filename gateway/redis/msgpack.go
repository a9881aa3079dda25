package redis

import (
	"bytes"
	"encoding/json"
	"math"
	"strconv"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// messagePack gives the same bytes as Redis's library cmsgpack, with three deliberate differences:
// the keys of objects are sorted, an empty object stays an object, and 64-bit integers stay exact.
func messagePack() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{WriteExt: true, PositiveIntUnsigned: true} // WriteExt allows str 8
	h.Canonical = true
	return h
}

// packReply returns a reply in MessagePack. data must be valid JSON.
func packReply(status string, data []byte) []byte {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	var value any
	_ = decoder.Decode(&value)

	const mapOfTwo = 0x82 // written here, because the status must come first
	packed := bytes.NewBuffer([]byte{mapOfTwo})
	encoder := codec.NewEncoder(packed, messagePack())
	for _, part := range []any{"status", status, "data", narrow(value)} {
		encoder.MustEncode(part) // the encoder supports all JSON types
	}
	return packed.Bytes()
}

// narrow gives each number in a decoded value the shortest type that holds it. It modifies the value.
func narrow(value any) any {
	switch v := value.(type) {
	case json.Number:
		return narrowNumber(v)
	case []any:
		for i, element := range v {
			v[i] = narrow(element)
		}
	case map[string]any:
		for key, field := range v {
			v[key] = narrow(field)
		}
	}
	return value
}

func narrowNumber(number json.Number) any {
	if n, err := number.Int64(); err == nil {
		return n
	}
	if n, err := strconv.ParseUint(number.String(), 10, 64); err == nil {
		return n
	}

	f, _ := number.Float64() // infinite if it is out of range
	if f == math.Trunc(f) && math.Abs(f) < 1<<63 {
		return int64(f)
	}
	if short := float32(f); float64(short) == f {
		return short
	}
	return f
}
