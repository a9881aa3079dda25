package journal

import (
	"encoding/json"
	"strings"
	"testing"
)

// fileWith returns a file with an event for each word.
func fileWith(events string) (f File) {
	for word := range strings.FieldsSeq(events) {
		f.Events = append(f.Events, FileValue{Value: json.RawMessage(word)})
	}
	return f
}

func TestChanges(t *testing.T) {
	for _, c := range []struct{ stored, file, want string }{
		{`{"a":1,"b":"\u003c"}`, `{"b":"<","a":1}`, ""},
		{"1 2 3", "1 3", "removes event 2"},
		{"1 1 1", "1", "removes events 2 and 3"},
		{"1 2 3", "1 5 3 4", "changes event 2; adds event 4"},
		{"1 2 3", "2 3 1", "removes event 1; adds event 3"},
		{"", "1", "adds event 1"},
	} {
		if got := strings.Join(fileWith(c.file).Changes(fileWith(c.stored)), "; "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestCheckNumbers(t *testing.T) {
	for _, c := range []struct {
		stored, file string
		refused      bool
	}{
		{"9007199254740993", "9007199254740992", true},
		{"9007199254740993 9007199254740992", "9007199254740992 9007199254740992", true},
		{`{"n":[-9223372036854775807]}`, `{"n":[-9223372036854776000]}`, true},
		{"1000000000000000000", "1e+18", true},
		{"0.12345678901234567890123", "0.12345678901234568", true},
		{"9007199254740993 9007199254740992", "9007199254740992", false}, // a removal
		{"9223372036854775801", "9223372036854775802", false},            // a correction
		{"0.1 1e-7 2.50", "0.10000000000000001 1e-07 2.5", false},
	} {
		text, _ := json.Marshal(fileWith(c.file))
		if err := fileWith(c.file).CheckNumbers(text, fileWith(c.stored)); (err != nil) != c.refused {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
