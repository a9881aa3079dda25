package httpwire

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"testing"
)

// TestEventReaderLimit: the reader refuses events over its limit, in one line or in many.
func TestEventReaderLimit(t *testing.T) {
	for name, tt := range map[string]struct {
		in string
		ok bool
	}{
		"fits":       {"data: " + strings.Repeat("x", 100) + "\n\n", true},
		"long line":  {"data: " + strings.Repeat("x", 1000) + "\n\n", false},
		"endless":    {strings.Repeat("x", 1000), false},
		"many lines": {strings.Repeat("data: xxxxxxxx\n", 20) + "\n", false},
	} {
		r := &EventReader{r: bufio.NewReaderSize(strings.NewReader(tt.in), 16), received: func() {}, limit: 128}
		_, _, err := r.Next()
		if tt.ok != (err == nil) || err != nil && (!errors.Is(err, ErrInvalidReply) || !strings.Contains(err.Error(), "128 bytes")) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestEventReader(t *testing.T) {
	for name, tt := range map[string]struct{ in, want string }{
		"plain":         {"event: a\ndata: 1\n\n", "a=1;"},
		"crlf":          {"event: a\r\ndata: 1\r\n\r\n", "a=1;"},
		"no space":      {"event:a\ndata:1\n\n", "a=1;"},
		"two lines":     {"event: a\ndata: 1\ndata: 2\n\n", "a=1\n2;"},
		"comment":       {": hello\n\n: again\nevent: a\ndata: 1\n\n", "a=1;"},
		"unknown field": {"id: 7\nretry: 1\nevent: a\nfoo\ndata: 1\n\n", "a=1;"},
		"no name":       {"data: 1\n\n", "=1;"},
		"cut off":       {"event: a\ndata: 1\n", ""},
		"two events":    {"event: a\ndata: 1\n\nevent: b\ndata: 2\n\n", "a=1;b=2;"},
		"long line":     {"event: a\ndata: " + strings.Repeat("x", 70_000) + "\n\n", "a=" + strings.Repeat("x", 70_000) + ";"},
	} {
		r := &EventReader{r: bufio.NewReader(strings.NewReader(tt.in)), received: func() {}, limit: MaxReply}
		got := ""
		for {
			event, data, err := r.Next()
			if err != nil {
				if !errors.Is(err, io.ErrUnexpectedEOF) {
					t.Errorf("%s: %v", name, err)
				}
				break
			}
			got += event + "=" + data + ";"
		}
		if got != tt.want {
			t.Errorf("%s: got %.80q, want %.80q", name, got, tt.want)
		}
	}
}
