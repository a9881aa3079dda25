package client

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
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
func (v Value) MarshalJSON() ([]byte, error) { return json.Marshal(v, httpwire.JSON) }

// MarshalJSONTo is MarshalJSON without a second pass over the text.
func (v Value) MarshalJSONTo(e *jsontext.Encoder) error {
	if utf8.Valid(v) && fitsAsText(v) {
		return e.WriteToken(jsontext.String(string(v)))
	}
	return json.MarshalEncode(e, base64Value{(*[]byte)(&v)})
}

// fitsAsText returns false for a large text of which most would be escaped.
func fitsAsText(text []byte) bool {
	const limit, longestEscape = httpwire.MaxReply / 2, len(`\u0000`)
	if len(text) < limit/longestEscape {
		return true
	}

	quoted, _ := json.Marshal(string(text), httpwire.JSON) // strings always encode
	return len(quoted) <= limit
}

// UnmarshalJSON decodes v.
func (v *Value) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, v, httpwire.JSON) }

// UnmarshalJSONFrom is UnmarshalJSON without a second pass over the text.
func (v *Value) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	if d.PeekKind() == '"' {
		quoted, err := d.ReadValue()
		if err == nil {
			*v, _ = jsontext.AppendUnquote(make(Value, 0, len(quoted)), quoted) // the decoder has checked it
		}
		return err
	}

	var b base64Value
	if err := json.UnmarshalDecode(d, &b, json.RejectUnknownMembers(true)); err != nil || b.Base64 == nil {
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

	text := bytes.TrimSuffix(bytes.TrimPrefix(data, []byte(`"`)), []byte(`"`))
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
