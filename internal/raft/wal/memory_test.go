package wal

import (
	"runtime"
	"testing"

	"github.com/kith-go/kith/kithtest/memdisk"
)

// TestMemoryOfSmallEntries: entries that were read take little more memory than their data and an
// Entry each.
func TestMemoryOfSmallEntries(t *testing.T) {
	d := memdisk.New()
	l, _, err := Open(d.Mount(), dir, Options{SegmentBytes: 1 << 20, Foreground: true})
	must(t, err)
	const n = 5000
	for i := range uint64(n) {
		must(t, l.Append(nil, []Entry{entry(i+1, 20)}, false))
	}
	must(t, l.Close())
	l, found, err := Open(d.Mount(), dir, Options{SegmentBytes: 1 << 20, Foreground: true})
	must(t, err)
	if len(found.Entries) != n {
		t.Fatalf("%d entries", len(found.Entries))
	}
	heap := func() int64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	with := heap()
	runtime.KeepAlive(found)
	found = nil
	if each := (with - heap()) / n; each > 200 {
		t.Errorf("%d bytes for each entry of 20", each)
	}
	must(t, l.Close())
}

// A follower that catches up writes one large batch. Growing its buffer step by step would allocate
// five times its size.
func TestSealAllocatesAhead(t *testing.T) {
	batch := make([]byte, 1<<20)
	// With the race detector, slices.Grow allocates twice.
	if n := testing.AllocsPerRun(5, func() { seal(nil, batch, 1, 1, 0) }); n > 2 {
		t.Errorf("%v allocations", n)
	}
}
