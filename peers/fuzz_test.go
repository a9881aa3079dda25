package peers

import (
	"encoding/json"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/base/textfile"
)

func seeds(f *testing.F) {
	files, err := filepath.Glob("../testdata/peers/*.json")
	if err != nil || len(files) == 0 {
		f.Fatal("no seeds", err)
	}
	for _, file := range files {
		f.Add([]byte(read(f, file)))
	}
	for _, text := range []string{
		"", "null", "[]", "{}", "{]", "{} {}", "\ufeff{}", "\xff", `{"a":1,"a":[{"b":2,"b":3}]}`,
		`{"info":{"x":1e999,"y":-0,"z":[[],{}]},"replicas":null}`,
		`{"replicas":[null,1,"a",[],{"PID":1,"pid":"x","prot":4,"name":"\ud800"}]}`,
		`{"replicas":[{"pid":1,"name":"a","ip_address":"::1%x","port":65000}],"info":[]}`,
		"{\"replicas\"\r\n:\t[ {\n} , {\"port\" : 70000 }\n]}",
	} {
		f.Add([]byte(text))
	}
}

// FuzzLoad: no text causes a panic, and a list that was read is the same after it was written and read
// again.
func FuzzLoad(f *testing.F) {
	seeds(f)
	f.Fuzz(func(t *testing.T, text []byte) {
		list, err := decodePeers(text, "x.json")
		if err != nil {
			if invalid, ok := errors.AsType[*InvalidError](err); !ok || len(invalid.Faults) == 0 || invalid.Path != "x.json" {
				t.Fatalf("error is %#v", err)
			}
			return
		}
		_ = list.Validate()
		_ = list.Warnings()
		file, err := list.encodeFile()
		if err != nil {
			t.Fatalf("a list that was read cannot be written: %v", err)
		}
		again, err := decodePeers(file, "")
		if err != nil {
			t.Fatalf("written as %s, which cannot be read: %v", file, err)
		}
		if !list.same(again) || !list.Diff(again).Empty() {
			t.Fatalf("written as %s, read as something else", file)
		}
		for _, p := range list.Sorted() {
			_ = p.Endpoint(true) + p.ZMQEndpoint(false) + p.ControlEndpoint()
		}
		if d := (*Peers)(nil).Diff(list); d.Empty() != (len(list.Peers) == 0) {
			t.Fatalf("difference from nothing is %s", d)
		}
	})
}

// FuzzPositions: every position is inside the text, and that of a key is that key.
func FuzzPositions(f *testing.F) {
	seeds(f)
	f.Fuzz(func(t *testing.T, text []byte) {
		decoded, _ := textfile.Decode(text)
		if decoded == nil {
			return // not text
		}
		lines := strings.Split(string(decoded), "\n")
		inside := func(at position) string {
			if at.line < 1 || at.line > len(lines) || at.column < 1 || at.column > len(lines[at.line-1])+1 {
				t.Fatalf("%v is outside of %q", at, text)
			}
			return lines[at.line-1][at.column-1:]
		}
		list, err := decodePeers(text, "")
		if invalid, ok := errors.AsType[*InvalidError](err); ok {
			for _, fault := range invalid.Faults {
				inside(position{fault.Line, fault.Column})
			}
			return
		}
		var origins []*origin
		if !list.bare {
			origins = append(origins, list.origin)
		}
		for _, p := range list.Peers {
			origins = append(origins, p.origin)
		}
		for _, o := range origins {
			if rest := inside(o.position); !strings.HasPrefix(rest, "{") {
				t.Fatalf("the position of an object leads to %q", rest)
			}
			for want, at := range o.keys {
				// The key on its line, decoded: a key holds no line break.
				var key string
				if err := json.NewDecoder(strings.NewReader(inside(at))).Decode(&key); err != nil || !strings.EqualFold(key, want) {
					t.Fatalf("at %v is %q, want %q, %v", at, key, want, err)
				}
			}
		}
	})
}
