package httpwire

import (
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/raft/queue"
)

var validFences = map[string]queue.Fence{
	"lock:backup:17":          queue.LockFence("backup", 17),
	"lock:a:1/b: ü::2":        queue.LockFence("a:1/b: ü:", 2),
	"lock:kith/shards/a/07:3": queue.LockFence("kith/shards/a/07", 3),
	"group:api:5":             queue.GroupFence("api", 5, 1),
	"group/3:api:5":           queue.GroupFence("api", 5, 3),
	"shard:eu/tenants/0:9":    queue.ShardFence("eu/tenants", 0, 9),
}

func TestFenceText(t *testing.T) {
	for text, fence := range validFences {
		if got, err := ParseFence(text); got != fence || err != nil {
			t.Errorf("ParseFence(%q) = %+v, %v", text, got, err)
		}
		if got, err := FormatFence(fence); got != text || err != nil {
			t.Errorf("FormatFence(%+v) = %q, %v", fence, got, err)
		}
	}
}

func TestMalformedFence(t *testing.T) {
	for text, want := range map[string]string{
		"":             "three parts",
		"17":           "three parts",
		"backup:17":    "three parts",
		"lock::17":     "name is empty",
		"lock:\xff:17": "not UTF-8",
		"lock:backup:": "token",
		"lock:a:0":     "token",
		"lock:a:-1":    "token",
		":a:1":         "kind",
		"Lock:a:1":     "kind",
		"lock/2:a:1":   "kind",
		"group/:a:1":   "group/N",
		"group/0:a:1":  "group/N",
		"shard:a:1":    "SET/INDEX",
		"shard:/0:1":   "SET/INDEX",
		"shard:a/:1":   "SET/INDEX",
		"shard:a/-1:1": "SET/INDEX",
	} {
		_, err := ParseFence(text)
		if err == nil {
			t.Errorf("%q is accepted", text)
		} else if cause, _, _ := strings.Cut(err.Error(), "; want"); !strings.Contains(cause, want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// FuzzFence checks that formatting never changes which holder a fence identifies.
func FuzzFence(f *testing.F) {
	for text := range validFences {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		fence, err := ParseFence(text)
		if err != nil {
			return
		}

		formatted, err := FormatFence(fence)
		if again, _ := ParseFence(formatted); again != fence {
			t.Errorf("%q is formatted as %q: %v", text, formatted, err)
		}
	})
}
