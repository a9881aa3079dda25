package wal

import (
	"errors"
	"math/rand/v2"
	"runtime"
	"syscall"
	"testing"

	"github.com/kith-go/kith/kithtest/memdisk"
)

// TestOpenAfterFailedSync: a process crashes between writing an entry and syncing it, and the sync of
// the next Open fails. The Open after that returns only durable entries, although the system considers
// all written (S4).
func TestOpenAfterFailedSync(t *testing.T) {
	for seed := range uint64(20) {
		d := memdisk.New()
		l, _ := open(t, d.Mount())
		must(t, l.Append(&State{Term: 1}, []Entry{entry(1, 10)}, true))
		must(t, l.Append(nil, []Entry{entry(2, 700)}, false))
		d.Kill()
		d.Fail(memdisk.Sync, 1, syscall.EIO)
		if _, _, err := Open(d.Mount(), dir, small); !errors.Is(err, ErrFailed) || !errors.Is(err, syscall.EIO) {
			t.Fatalf("a failed sync: %v", err)
		}
		d.Kill()
		l, found := open(t, d.Mount())
		must(t, l.Append(&State{Term: 1, Commit: 1}, nil, true))
		d.Crash(rand.New(rand.NewPCG(seed, 1)))
		want := imageOf(found)
		want.state.Commit = 1
		check(t, d, want)
	}
}

// TestNoDescriptors: while no file can be opened the log continues with those that are open, and keeps
// spare segments that it cannot open.
func TestNoDescriptors(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("on Windows, a segment is closed when it is renamed")
	}
	d := memdisk.New()
	l, _ := open(t, d.Mount())
	m := fillTo(t, l, image{}, 7)
	keep := m.last() - 1
	must(t, l.Compact(keep, 1))
	m = image{position{keep, 1}, m.entries[len(m.entries)-1:], m.state}
	d.Fail(memdisk.Open, 1<<30, syscall.EMFILE)
	d.Fail(memdisk.Create, 1<<30, syscall.EMFILE)
	m = fillTo(t, l, m, 1+maxSpares)
	var err error
	for err == nil {
		e := []Entry{entry(m.last()+1, 600)}
		if err = l.Append(nil, e, true); err == nil {
			m = m.with(nil, e)
		}
	}
	if !errors.Is(err, ErrExhausted) || !errors.Is(err, syscall.EMFILE) || errors.Is(err, ErrFailed) {
		t.Fatal(err)
	}
	d.Fail(memdisk.Create, 0, nil)
	d.Fail(memdisk.Open, 0, nil)
	m = fillTo(t, l, m, 3+maxSpares)
	must(t, l.Close())

	// Spare segments that were not open yet.
	l, _ = open(t, d.Mount())
	must(t, l.Compact(m.last()-1, 1))
	m = image{position{m.last() - 1, 1}, m.entries[len(m.entries)-1:], m.state}
	if len(l.spares) != maxSpares {
		t.Fatalf("%d spare segments", len(l.spares))
	}
	for _, spare := range l.spares {
		spare.close()
	}
	d.Fail(memdisk.Open, 1<<30, syscall.ENFILE)
	m = fillTo(t, l, m, 4) // with new files
	if len(l.spares) != maxSpares {
		t.Errorf("%d spare segments are left of %d that could not be opened", len(l.spares), maxSpares)
	}
	d.Fail(memdisk.Open, 0, nil)
	m = fillTo(t, l, m, 6)
	if len(l.spares) == maxSpares {
		t.Error("spare segments are not used")
	}
	must(t, l.Close())
	check(t, d, m)
}

// TestExhaustedWhileWriting: after a write that gave up on a full disk the log can be opened, with the
// batch or without it.
func TestExhaustedWhileWriting(t *testing.T) {
	for _, kind := range []memdisk.Kind{memdisk.Write, memdisk.Sync} {
		for seed := range uint64(10) {
			d := memdisk.New()
			l, _ := open(t, d.Mount())
			m := fillTo(t, l, image{}, 2)
			e := []Entry{entry(m.last()+1, 2000)}
			d.Fail(kind, 1<<30, syscall.ENOSPC)
			if err := l.Append(nil, e, true); !errors.Is(err, ErrExhausted) || errors.Is(err, ErrFailed) {
				t.Fatal(err)
			}
			if err := l.Append(nil, e, true); !errors.Is(err, ErrExhausted) {
				t.Fatalf("the log continued after half a batch: %v", err)
			}
			l.Close()
			d.Fail(kind, 0, nil)
			if seed > 0 {
				d.Crash(rand.New(rand.NewPCG(seed, 1)))
			}
			got, damage, err := tryOpen(d)
			if damage != nil || err != nil || !got.equal(m) && !got.equal(m.with(nil, e)) {
				t.Fatalf("%v, %v: %v", damage, err, got)
			}
			d.Crash(rand.New(rand.NewPCG(seed, 2)))
			check(t, d, got)
		}
	}
}
