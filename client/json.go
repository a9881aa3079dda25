package client

import (
	"encoding/json"
	"errors"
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

// Millis is a duration that JSON has as a number of milliseconds.
type Millis time.Duration

// MarshalJSON encodes m as milliseconds, to the microsecond.
func (m Millis) MarshalJSON() ([]byte, error) {
	return json.Marshal(float64(time.Duration(m).Microseconds()) / 1000)
}

// UnmarshalJSON decodes a number of milliseconds.
func (m *Millis) UnmarshalJSON(data []byte) error {
	var ms float64
	err := json.Unmarshal(data, &ms)
	*m = Millis(ms * float64(time.Millisecond))
	return err
}
