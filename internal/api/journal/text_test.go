package journal

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

type (
	// textName encodes as text, also as the key of a map.
	textName struct{ text string }
	// bytesName is bytes that JSON gets as text.
	bytesName []byte
	// customName has a cycle, and a cache that is not stored.
	customName struct {
		text, cache string
		self        *customName
	}
	// binaryKey is a string of any bytes, which it stores as such.
	binaryKey struct{ key string }
)

func (n textName) MarshalText() ([]byte, error)     { return []byte(n.text), nil }
func (n *textName) UnmarshalText(text []byte) error { n.text = string(text); return nil }

func (n bytesName) MarshalText() ([]byte, error)     { return n, nil }
func (n *bytesName) UnmarshalText(text []byte) error { *n = bytesName(string(text)); return nil }

func (n *customName) MarshalJSON() ([]byte, error) { n.self = n; return json.Marshal(n.text) }
func (n *customName) UnmarshalJSON(data []byte) error {
	n.self = n
	return json.Unmarshal(data, &n.text)
}

func (k binaryKey) MarshalJSON() ([]byte, error) { return json.Marshal([]byte(k.key)) }
func (k *binaryKey) UnmarshalJSON(data []byte) error {
	var key []byte
	err := json.Unmarshal(data, &key)
	k.key = string(key)
	return err
}

func TestTextThatIsNotUTF8(t *testing.T) {
	type value struct {
		Text    string
		Quoted  string `json:",string"`
		Deep    map[int][]*[1]string
		Keys    map[string]int
		Names   map[textName]int
		Name    textName
		Bytes   bytesName
		JSON    customName
		Binary  []byte
		Key     binaryKey
		Hidden  string `json:"-"`
		Created time.Time
	}

	for text, valid := range map[string]bool{"M\xfcller": false, "\ufffd\xff": false, "M\ufffdller": true, `\ufffd`: true} {
		for place, v := range map[string]value{
			"field":       {Text: text},
			"quoted":      {Quoted: text},
			"element":     {Deep: map[int][]*[1]string{1: {nil, {text}}}},
			"key":         {Keys: map[string]int{text: 1, "M\ufffdller": 1}},
			"key as text": {Names: map[textName]int{{text}: 1}},
			"text":        {Name: textName{text}},
			"bytes":       {Bytes: bytesName(text)},
			"JSON":        {JSON: customName{text: text}},
		} {
			// These lose no text.
			v.Binary, v.Key.key, v.Hidden, v.JSON.cache, v.Created = []byte("\xff"), "\xff", "\xff", "\xff", time.Now()

			if err := encodeError(v); valid && err != nil || !valid && !strings.Contains(fmt.Sprint(err), "not valid UTF-8") {
				t.Errorf("%q as %s: %v", text, place, err)
			}
		}
	}
}
