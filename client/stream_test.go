package client

import (
	"bufio"
	"encoding/json"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/kv"
)

// FuzzEventReader: the reader ends and does not panic on any input.
func FuzzEventReader(f *testing.F) {
	f.Add([]byte("event: view\ndata: {\"nodes\":[]}\n\n"))
	f.Add([]byte(": heartbeat\n\nevent: end\ndata: {\"reason\":\"x\"}\n\n"))
	f.Add([]byte("event: change\ndata: {\"nodes\":\ndata: []}\r\n\r\n"))
	f.Add([]byte("data\n\n\n:\n"))
	f.Add([]byte("id: 7\nevent: written\ndata: {\"kind\":\"written\",\"key\":\"a\",\"value\":{\"base64\":\"/w==\"}}\n\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		lines := 0
		read := func() *httpwire.EventReader {
			lines = 0
			return httpwire.NewEventReader(bufio.NewReaderSize(strings.NewReader(string(data)), 16), httpwire.MaxReply, func() { lines++ })
		}
		for r := read(); ; {
			if _, _, err := nextKnown(r, decodeChange); err != nil {
				break
			}
		}
		for r := read(); ; {
			if _, _, err := nextKnown(r, decodeNodes); err != nil {
				break
			}
		}
		if lines > strings.Count(string(data), "\n") {
			t.Errorf("%d lines were read from %q", lines, data)
		}
	})
}

func TestKeyChangeUnknownKind(t *testing.T) {
	if _, known, err := decodeChange("", `{"kind":"moved","key":"k","revision":3}`); known || err != nil {
		t.Errorf("a newer agent's kind: %v, %v", known, err)
	}
	text, err := json.Marshal(NewKeyChange(kv.Change{Kind: kv.Deleted, Key: "k", Revision: 3, Previous: 2, Last: true}))
	if want := `{"kind":"deleted","key":"k","revision":3,"previous":2,"last":true}`; err != nil || string(text) != want {
		t.Errorf("got %s, %v", text, err)
	}
}
