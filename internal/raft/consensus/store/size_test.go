package store

import (
	"runtime"
	"testing"

	"github.com/kith-go/kith/internal/raft/wal"
)

// Size is about what small entries take in memory, which decides when snapshots are due.
func TestEntrySize(t *testing.T) {
	const n = 10_000
	heap := func() int64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := heap()
	found := make([]wal.Entry, n)
	for i := range found {
		found[i] = wal.Entry{Index: uint64(i + 1), Term: 1, Data: make([]byte, 20)}
	}
	entries := raftEntries(found)
	var counted int64
	for _, e := range entries {
		counted += Size(e)
	}
	clear(found)
	found = nil
	if used := heap() - before; used > 2*counted || counted > 3*used {
		t.Errorf("%d bytes in memory, %d counted", used, counted)
	}
	runtime.KeepAlive(entries)
}
