package httpapi

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestHandoverCost: a handover allocates at most twice as much with 300 waiters as with 30, however
// the holder leaves. Allocations stand for work: unlike time, they do not depend on the machine.
func TestHandoverCost(t *testing.T) {
	long.Test(t)
	closeConnection := func(w *wire, _ string) { w.Close() }
	release := func(w *wire, path string) { w.do("DELETE", path, 200, "") }

	for name, tt := range map[string]handovers{
		"the holder disconnects": {path: "/locks/l", holders: 1, leave: closeConnection},
		"the holder releases":    {path: "/locks/l", holders: 1, leave: release},
		"semaphore with IDs":     {path: "/locks/l", query: "?limit=3", holders: 3, ids: true, leave: release},
		"group":                  {path: "/groups/l", kind: statepb.QueueName_GROUP, ids: true, leave: release},
	} {
		t.Run(name, func(t *testing.T) {
			few, many := tt.cost(t, 30), tt.cost(t, 300)
			t.Logf("%d bytes with 30 waiters, %d with 300", few, many)
			if many > 2*few {
				t.Errorf("a handover allocates %d bytes with 30 waiters, and %d with 300", few, many)
			}
		})
	}
}

// handovers describes how clients use a queue.
type handovers struct {
	path, query string
	kind        statepb.QueueName_Kind
	holders     int // 0: all
	ids         bool
	leave       func(w *wire, path string)
}

// cost returns the bytes that the cheapest of 20 handovers allocates. The others include work in the
// background, such as renewals.
func (h handovers) cost(t *testing.T, waiters int) uint64 {
	_, node, handler := oneNode(t)
	addr, stop := startServer(t, handler)
	defer stop()

	clients := make([]*wire, waiters)
	for i := range clients {
		id := ""
		if h.ids {
			id = fmt.Sprint("client", i)
		}
		clients[i] = dial(t, addr, id)
		clients[i].send("POST", h.path+h.query, "")

		switch {
		case i < h.holders || h.holders == 0:
			clients[i].receive()
		case i <= 20+h.holders || i == waiters-1: // the order of the others does not matter
			wait.Until(t, "the client waits", func() (queued bool) {
				node.Sys().View(func(m *state.Machine) {
					q, _ := m.Queue(h.kind, "l")
					queued = len(q.Slots) == i+1
				})
				return queued
			})
		}
	}

	least := ^uint64(0)
	for i := range 20 {
		least = min(least, allocated(func() {
			h.leave(clients[i], h.path)
			if h.holders == 0 {
				return
			}
			if a := clients[i+h.holders].receive(); a.code != 200 {
				t.Fatalf("the next client gets %d %s", a.code, a.body)
			}
		}))
	}
	return least
}

// allocated returns the bytes that the process allocates while fn runs.
func allocated(fn func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	fn()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}
