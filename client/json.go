package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/kith-go/kith/internal/api/httpwire"
)

// Value is bytes in JSON: a string if they are UTF-8, else {"base64": "…"}. It decodes both.
type Value []byte

type base64Value struct {
	Base64 *[]byte `json:"base64"`
}

// MarshalJSON encodes v.
func (v Value) MarshalJSON() ([]byte, error) {
	if utf8.Valid(v) {
		text, err := json.Marshal(string(v))
		if len(text) <= httpwire.MaxReply/2 { // otherwise most of it is escaped
			return text, err
		}
	}
	return json.Marshal(base64Value{(*[]byte)(&v)})
}

// plainString returns the content of a JSON string that needs no decoding.
func plainString(data []byte) (text []byte, ok bool) {
	if len(data) < 2 || data[0] != '"' || data[len(data)-1] != '"' {
		return nil, false
	}

	text = data[1 : len(data)-1]
	for _, c := range text {
		if c < ' ' || c >= utf8.RuneSelf || c == '"' || c == '\\' {
			return nil, false
		}
	}
	return text, true
}

// UnmarshalJSON decodes v.
func (v *Value) UnmarshalJSON(data []byte) error {
	if text, ok := plainString(data); ok {
		*v = append(Value{}, text...)
		return nil
	}
	if len(data) > 0 && data[0] == '"' {
		var text string
		err := json.Unmarshal(data, &text)
		*v = Value(text)
		return err
	}

	var b base64Value
	if err := httpwire.DecodeStrict(data, &b); err != nil || b.Base64 == nil {
		return errors.New(`a value is a string, or {"base64": "…"}`)
	}

	*v = *b.Base64
	return nil
}

// Int64 is an integer that is encoded in JSON as a decimal string, because many readers keep only
// 53 bits of a number. It decodes from a string or a number, without loss.
type Int64 int64

// MarshalJSON encodes n as a string.
func (n Int64) MarshalJSON() ([]byte, error) { return fmt.Appendf(nil, `"%d"`, n), nil }

// UnmarshalJSON decodes a string or a number. null leaves n as it is.
func (n *Int64) UnmarshalJSON(data []byte) error {
	if string(data) == "null" {
		return nil
	}

	text, quoted := plainString(data)
	if !quoted {
		text = data
	}
	value, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		return fmt.Errorf("%.40s is not an integer of 64 bits", data)
	}

	*n = Int64(value)
	return nil
}

// Millis is a duration that is encoded in JSON as a number of milliseconds.
type Millis time.Duration

// MarshalJSON encodes m as milliseconds, to the microsecond.
func (m Millis) MarshalJSON() ([]byte, error) {
	return json.Marshal(float64(time.Duration(m).Microseconds()) / 1000)
}

// UnmarshalJSON decodes a number of milliseconds.
func (m *Millis) UnmarshalJSON(data []byte) error {
	var ms float64
	if json.Unmarshal(data, &ms) != nil {
		return fmt.Errorf("%.40s is not a number of milliseconds", data)
	}

	*m = Millis(ms * float64(time.Millisecond))
	return nil
}
