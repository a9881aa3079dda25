package client

import (
	"encoding/json"
	"math"
	"reflect"
	"testing"

	"github.com/kith-go/kith/kv"
)

// usualChanges must not need package json.
var usualChanges = []KeyChange{
	{Kind: "synced", Revision: 7, Last: true},
	{Kind: "deleted", Key: "a/b", Revision: math.MaxUint64, Previous: 3},
	{Kind: "written", Key: "k", Value: &Value{}, Revision: 1, Created: 1, Existing: true},
	{Kind: "written", Key: "k", Value: new(Value("a, b}")), Revision: 9, Created: 1, Previous: 4, Ephemeral: true, Last: true},
}

func TestScanChangeReadsWhatTheServerSends(t *testing.T) {
	for _, want := range usualChanges {
		text, _ := json.Marshal(want)
		if got, ok := scanChange(string(text)); !ok || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", text, got, ok)
		}
	}
}

// FuzzDecodeChange compares decodeChange with package json.
func FuzzDecodeChange(f *testing.F) {
	for _, k := range usualChanges {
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
