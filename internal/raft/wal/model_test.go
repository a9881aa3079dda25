package wal

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest/memdisk"
)

func TestMain(m *testing.M) { leak.Main(m) }

const dir = "/state/wal"

// image is the content of a log at one moment.
type image struct {
	base    position
	entries []Entry
	state   State
}

func (m image) last() uint64 { return m.base.index + uint64(len(m.entries)) }

func (m image) equal(o image) bool {
	return m.base == o.base && m.state == o.state && slices.EqualFunc(m.entries, o.entries, func(a, b Entry) bool {
		return a.Index == b.Index && a.Term == b.Term && a.Type == b.Type && bytes.Equal(a.Data, b.Data)
	})
}

func (m image) String() string {
	s := fmt.Sprintf("after %v, %+v:", m.base, m.state)
	for _, e := range m.entries {
		s += fmt.Sprintf(" %d/%d[%d]", e.Index, e.Term, len(e.Data))
	}
	return s
}

func imageOf(r *Recovered) image {
	return image{position{r.Index, r.Term}, r.Entries, r.State}
}

// with returns the image after an append.
func (m image) with(st *State, entries []Entry) image {
	if st != nil {
		m.state = *st
	}
	if len(entries) > 0 {
		keep := entries[0].Index - m.base.index - 1
		m.entries = slices.Concat(m.entries[:keep], entries)
	}
	return m
}

// subject is a log under test with its images: one for each call, the last one possibly of a call that
// is running.
type subject struct {
	mu      sync.Mutex // guards all below; a hook may run on the log's goroutine
	images  []image
	done    int // index of the last image that a call returned for
	durable int // index of the last image that must survive a crash
}

// fork copies the disk. It returns the images that may be found on the copy after a loss of power, and
// those that may be found after a crash of the process. Calls may run during the copy, so images from
// before and after it are included.
func (s *subject) fork(disk *memdisk.Disk) (fork *memdisk.Disk, crashed, killed []image) {
	s.mu.Lock()
	durable, done := s.durable, s.done
	s.mu.Unlock()
	fork = disk.Clone()
	s.mu.Lock()
	defer s.mu.Unlock()
	return fork, slices.Clone(s.images[durable:]), slices.Clone(s.images[done:])
}

func (s *subject) begin(m image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.images = append(s.images, m)
}

func (s *subject) end(durable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.done = len(s.images) - 1
	if durable {
		s.durable = s.done
	}
}

func (s *subject) now() image {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.images[len(s.images)-1]
}

// writer makes entries that differ from all earlier ones, so that stale content is detected.
type writer struct {
	term uint64
	n    byte
}

func (w *writer) entries(rng *rand.Rand, first uint64) []Entry {
	sizes := []int{0, 1, 40, 100, 400, 900, 3000, 20_000}
	w.term++
	entries := make([]Entry, 1+rng.IntN(3))
	for i := range entries {
		w.n++
		size := sizes[rng.IntN(len(sizes)-rng.IntN(2))]
		entries[i] = Entry{Index: first + uint64(i), Term: w.term, Type: w.n % 3, Data: bytes.Repeat([]byte{w.n}, size)}
	}
	return entries
}

// step makes a random call and records the expected content.
func (s *subject) step(l *Log, rng *rand.Rand, w *writer) (err error) {
	now := s.now()
	durable := rng.IntN(2) == 0
	switch k := rng.IntN(10); {
	case k < 7: // append
		first := now.last() + 1
		if len(now.entries) > 0 && rng.IntN(5) == 0 { // a conflict
			first = now.base.index + 1 + rng.Uint64N(uint64(len(now.entries)))
		}
		var st *State
		if rng.IntN(2) == 0 {
			st = &State{w.term, rng.Uint64N(5), now.base.index}
		}
		entries := w.entries(rng, first)
		if k == 6 {
			entries = nil
		}
		s.begin(now.with(st, entries))
		err = l.Append(st, entries, durable)
	case k < 9 && len(now.entries) > 0: // compact
		at := rng.IntN(len(now.entries))
		e := now.entries[at]
		next := image{position{e.Index, e.Term}, slices.Clone(now.entries[at+1:]), now.state}
		s.begin(next)
		durable = true
		err = l.Compact(e.Index, e.Term)
	case k == 9 && rng.IntN(3) == 0:
		base := position{now.base.index + rng.Uint64N(2*uint64(len(now.entries))+4), w.term}
		s.begin(image{base: base, state: State{Term: w.term}})
		durable = true
		err = l.Reset(base.index, base.term, State{Term: w.term})
	default:
		return nil
	}
	if err == nil {
		s.end(durable)
	}
	return err
}

// reopened opens the log of a crashed disk and returns which of the candidates it holds.
func reopened(disk *memdisk.Disk, candidates []image) (*Log, image, error) {
	l, r, err := Open(disk.Mount(), dir, Options{SegmentBytes: minSegment, Foreground: true})
	if err != nil {
		return nil, image{}, fmt.Errorf("open: %w", err)
	}
	found := imageOf(r)
	if slices.ContainsFunc(candidates, found.equal) {
		return l, found, nil
	}
	err = fmt.Errorf("found    %v", found)
	for _, c := range candidates {
		err = fmt.Errorf("%w\nexpected %v", err, c)
	}
	return nil, image{}, errors.Join(err, l.Close())
}

// survives checks a copy of the disk after a crash of the process or a loss of power: the log opens
// with the expected content, keeps it through another loss of power, and accepts more calls.
func survives(s *subject, of *memdisk.Disk, rng *rand.Rand, power bool) error {
	disk, crashed, candidates := s.fork(of)
	if power {
		disk.Crash(rng)
		candidates = crashed
	}
	var nested error
	seed := rng.Uint64()
	disk.OnOp(func(op memdisk.Op) error { // recovery may crash, too
		if op.Kind.Changes() && nested == nil && rng.IntN(3) == 0 {
			again := disk.Clone()
			again.Crash(rand.New(rand.NewPCG(seed, uint64(op.N))))
			var l *Log
			if l, _, nested = reopened(again, crashed); nested == nil {
				nested = l.Close()
			} else {
				nested = fmt.Errorf("crash in recovery, at %+v: %w", op, nested)
			}
		}
		return nil
	})
	l, found, err := reopened(disk, candidates)
	disk.OnOp(nil)
	if err = errors.Join(err, nested); err != nil {
		return err
	}
	if rng.IntN(2) == 0 {
		disk.Crash(rng)
		l.Close() // of the crashed process
		if l, _, err = reopened(disk, []image{found}); err != nil {
			return fmt.Errorf("a crash after recovery: %w", err)
		}
	}
	s = &subject{images: []image{found}}
	w := &writer{term: 1 << 20, n: 128}
	for range 5 {
		if err := s.step(l, rng, w); err != nil {
			return fmt.Errorf("more calls: %w", err)
		}
	}
	fork, crashed, _ := s.fork(disk)
	fork.Crash(rng)
	again, _, err := reopened(fork, crashed)
	if err == nil {
		err = again.Close()
	}
	if err = errors.Join(err, l.Close()); err != nil {
		return fmt.Errorf("a crash after more calls: %w", err)
	}
	if l, _, err = reopened(disk, []image{s.now()}); err != nil {
		return fmt.Errorf("more calls: %w", err)
	}
	return l.Close()
}

// crashEverywhere makes random calls of a log. Before each operation on the disk it crashes a copy and
// checks it.
func crashEverywhere(seed uint64, steps int, opts Options) error {
	disk := memdisk.New()
	rng := rand.New(rand.NewPCG(seed, 1))
	s := &subject{images: []image{{}}}
	var mu sync.Mutex // guards failed
	var failed error
	check := func(op memdisk.Op) error {
		if !op.Kind.Changes() {
			return nil
		}
		copyRNG := rand.New(rand.NewPCG(seed, uint64(op.N)<<8))
		for _, power := range []bool{true, false} {
			if err := survives(s, disk, copyRNG, power); err != nil {
				mu.Lock()
				if failed == nil {
					failed = fmt.Errorf("power loss %v, before %+v: %w", power, op, err)
				}
				mu.Unlock()
			}
		}
		return nil
	}
	disk.OnOp(check)
	opts.SegmentBytes = minSegment
	l, _, err := Open(disk.Mount(), dir, opts)
	if err != nil {
		return err
	}
	w := &writer{}
	for range steps {
		fault := memdisk.Kind(rng.IntN(int(memdisk.Sync) + 1))
		if opts.Wait != nil { // a resource runs out for a while
			disk.Fail(fault, rng.IntN(4), temporary[rng.IntN(len(temporary))])
		}
		if err := s.step(l, rng, w); err != nil {
			return err
		}
		disk.Fail(fault, 0, nil)
		if rng.IntN(10) == 0 {
			if err := l.Close(); err != nil {
				return err
			}
			var r *Recovered
			if l, r, err = Open(disk.Mount(), dir, opts); err != nil {
				return fmt.Errorf("reopen: %w", err)
			}
			s.end(true)
			if found := imageOf(r); !found.equal(s.now()) {
				return fmt.Errorf("reopened:\nfound    %v\nexpected %v", found, s.now())
			}
		}
		mu.Lock()
		err := failed
		mu.Unlock()
		if err != nil {
			return errors.Join(err, l.Close())
		}
	}
	err = l.Close()
	mu.Lock()
	defer mu.Unlock()
	return errors.Join(err, failed)
}

// temporary are the errors of exhausted resources.
var temporary = []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM}

// TestCrashAnywhereWhileExhausted: the same while disk space, file descriptors or memory run out now
// and then. The log waits and continues.
func TestCrashAnywhereWhileExhausted(t *testing.T) {
	waited := 0
	for seed := range (*seeds + 4) / 5 {
		for _, foreground := range []bool{true, false} {
			opts := Options{Foreground: foreground, Wait: func(error) bool { waited++; return true }}
			if err := crashEverywhere(seed, 25, opts); err != nil {
				t.Errorf("foreground %v, seed %d: %v", foreground, seed, err)
			}
		}
	}
	if waited == 0 {
		t.Error("the log never waited")
	}
}

// seeds can be raised for long runs: go test -run CrashAnywhere -seeds 1000
var seeds = flag.Uint64("seeds", 5, "how many sequences of calls the crash tests try, each in both ways")

// TestCrashAnywhere: after a crash or a loss of power at any operation the log has all acknowledged
// entries, in order, and nothing else (S4).
func TestCrashAnywhere(t *testing.T) {
	long.Test(t)
	for seed := range *seeds {
		for _, opts := range []Options{{Foreground: true}, {Foreground: false}} {
			if err := crashEverywhere(seed, 25, opts); err != nil {
				t.Errorf("foreground %v, seed %d: %v", opts.Foreground, seed, err)
			}
		}
	}
}
