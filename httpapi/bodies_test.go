package httpapi

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestSlowUploads: when unfinished uploads have taken all memory for bodies, another client's write
// succeeds at once, and the oldest uploads are refused.
func TestSlowUploads(t *testing.T) {
	for path, memory := range map[string]func(*Handler) *bodyMemory{
		"/data/k":   func(h *Handler) *bodyMemory { return &h.bodies },
		"/groups/g": func(h *Handler) *bodyMemory { return &h.slotBodies },
	} {
		t.Run(path, func(t *testing.T) {
			const size, uploads = 32 << 10, 4
			body := strings.Repeat("x", size)
			addr, _, h := oneNode(t)
			const others = maxBodies - uploads*(size-1)
			memory(h).Store(others)

			var slow []*wire
			for i := range int64(uploads) {
				w := dial(t, addr, "")
				fmt.Fprintf(w, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", path, size, body[1:])
				wait.Until(t, "all but one byte have arrived", func() bool { return memory(h).Load() == others+(i+1)*(size-1) })
				slow = append(slow, w)
			}

			fast := dial(t, addr, "")
			fast.send("POST", path, body[2:])
			if a := fast.receive(); a.code != 200 {
				t.Errorf("another client gets %d %s", a.code, a.body)
			}
			if a := slow[0].receive(); a.code != 429 || !strings.Contains(a.body, "overloaded") {
				t.Errorf("the oldest upload gets %d %s", a.code, a.body)
			}

			wait.Until(t, "the finished requests are not counted", func() bool { return memory(h).Load() == maxBodies-(size-1) })
			for _, w := range slow[1:] {
				fmt.Fprint(w, "x")
				if a := w.receive(); a.code != 200 {
					t.Errorf("an upload that had room gets %d %s", a.code, a.body)
				}
			}
			wait.Until(t, "all memory is free", func() bool { return memory(h).Load() == others })
		})
	}
}

// TestEvictionOrder: the address that uses most loses its oldest upload, even to itself.
func TestEvictionOrder(t *testing.T) {
	var m bodyMemory
	var evicted []string
	add := func(name, addr string, size int64) error {
		u := &upload{
			client:    netip.MustParseAddr(addr),
			interrupt: func() { evicted = append(evicted, name) },
		}
		return m.add(u, size)
	}

	add("oldest", "10.0.0.1", maxBodies/4)
	add("first", "10.0.0.2", maxBodies/4)
	add("second", "10.0.0.2", maxBodies/2)
	if err := add("newest", "10.0.0.3", maxBodies/8); err != nil {
		t.Error(err)
	}
	if err := add("huge", "10.0.0.4", maxBodies); err == nil {
		t.Error("there is room for more than maxBodies")
	}

	if got := strings.Join(evicted, " "); got != "first huge" {
		t.Errorf("evicted: %s", got)
	}
}
