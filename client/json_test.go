package client

import (
	"bytes"
	"encoding/json"
	"math"
	"reflect"
	"testing"
	"unicode/utf8"

	"github.com/kith-go/kith/kv"
)

// FuzzValue wants a value to be written as package json writes a string or bytes, and to come back.
func FuzzValue(f *testing.F) {
	for _, seed := range []string{"", "a", "<\"é\u2028\\\n>", "\xff", "\x00"} {
		f.Add([]byte(seed))
	}

	f.Fuzz(func(t *testing.T, data []byte) {
		want, _ := json.Marshal(map[string][]byte{"base64": data})
		if utf8.Valid(data) {
			want, _ = json.Marshal(string(data))
		}
		direct, _ := Value(data).MarshalJSON()
		if got, err := json.Marshal(Value(data)); !bytes.Equal(got, want) || !bytes.Equal(direct, want) {
			t.Fatalf("got %s and %s, %v; want %s", got, direct, err, want)
		}

		var back Value
		if err := back.UnmarshalJSON(want); err != nil || back == nil || !bytes.Equal(back, data) {
			t.Fatalf("%s came back as %q, %v", want, back, err)
		}
	})
}

// FuzzDecodeChange compares decodeChange with package json.
func FuzzDecodeChange(f *testing.F) {
	for _, k := range []KeyChange{
		{Kind: "synced", Revision: 7, Last: true},
		{Kind: "deleted", Key: "a/b", Revision: math.MaxUint64, Previous: 3},
		{Kind: "written", Key: "k", Value: &Value{}, Revision: 1, Created: 1, Existing: true},
	} {
		text, _ := json.Marshal(k)
		f.Add(string(text))
	}
	for _, fields := range []string{
		``, `,"key":"a\"b"`, `,"key":"ü"`, ",\"key\":\"\xff\"", ",\"key\":\"\n\"", `,"key":"a`,
		`,"value":{"base64":"/w=="}`, `,"value":null`, `,"value":"a","value":"b"`,
		`,"revision":0`, `,"revision":01`, `,"revision":+1`, `,"revision":1.5`, `,"revision":`,
		`,"revision":18446744073709551616`, `,"ttl_ms":1.5`, `,"last":false`, `,"last":true,"new":1`, `}`,
	} {
		f.Add(`{"kind":"written"` + fields + "}")
	}

	f.Fuzz(func(t *testing.T, data string) {
		var k KeyChange
		var want kv.Change
		var wantKnown bool
		wantErr := json.Unmarshal([]byte(data), &k)
		if wantErr == nil {
			want, wantKnown = k.change()
		}

		got, known, err := decodeChange("", data)
		if !reflect.DeepEqual(got, want) || known != wantKnown || (err == nil) != (wantErr == nil) {
			t.Errorf("got %+v, %v, %v; want %+v, %v, %v", got, known, err, want, wantKnown, wantErr)
		}
	})
}
