package state

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// heap returns the number of bytes in use.
func heap() int64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestMemoryIsCounted: Memory is close to what the state takes, also with many small items and after a restart.
func TestMemoryIsCounted(t *testing.T) {
	const n = 4000
	for _, c := range []struct {
		name    string
		command func(f *feed, i int) *statepb.Command
	}{
		{"keys", func(_ *feed, i int) *statepb.Command { return txn(opPut(fmt.Sprintf("k%d", i), "0123456789")) }},
		{"one key", func(*feed, int) *statepb.Command { return txn(opPut("k", "0123456789")) }},
		{"keys that expire", func(_ *feed, i int) *statepb.Command {
			return txn(opPutFor(fmt.Sprintf("k%d", i), "0123456789", 1000, 0))
		}},
		{"events", func(_ *feed, i int) *statepb.Command { return fireIf(fmt.Sprintf("e%d", i), 0) }},
		{"sessions", func(_ *feed, i int) *statepb.Command { return openSession(1, fmt.Sprintf("client%d", i), 5000) }},
		{"locks", func(f *feed, i int) *statepb.Command {
			if i%2 == 0 {
				return openSession(1, fmt.Sprintf("client%d", i), 5000)
			}
			return enter(&statepb.Enter{Queue: lockNamed(fmt.Sprintf("l%d", i)), Session: f.m.Revision(), Member: "m", Limit: 1})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := heap()
			f := newFeed(t)
			for i := range n {
				f.ok(c.command(f, i))
			}
			counted := f.m.Memory()
			snapshot := new(bytes.Buffer)
			f.m.Snapshot().WriteTo(snapshot)
			used := heap() - before - int64(snapshot.Cap())
			t.Logf("%d bytes in memory, %d counted", used, counted)
			if used > 2*counted {
				t.Errorf("%d bytes in memory, %d counted", used, counted)
			}
			runtime.KeepAlive(f)
			f = nil
			before = heap()
			m, err := Restore(snapshot)
			if err != nil {
				t.Fatal(err)
			}
			used = heap() - before
			t.Logf("restored: %d bytes", used)
			if used > 2*counted {
				t.Errorf("after a restart: %d bytes in memory, %d counted", used, counted)
			}
			runtime.KeepAlive(m)
		})
	}
}
