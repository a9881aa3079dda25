package wal

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/mutation"
)

// Entry is one entry of the Raft log.
type Entry struct {
	Index, Term uint64
	Type        uint8  // used by Raft only
	Data        []byte // may be empty
}

// State is Raft's HardState.
type State struct {
	Term, Vote, Commit uint64
}

// Options configures [Open].
type Options struct {
	// SegmentBytes is the length of a segment file: 16 MiB by default, at least 8 KiB
	// and at most 1 GiB. A larger batch gets a longer segment.
	SegmentBytes int64
	// Foreground prepares segments when they are needed, instead of beforehand in the
	// background, so that tests are deterministic.
	Foreground bool
	// Wait is called with the reason when the log cannot continue for now: disk space, a quota,
	// file descriptors or memory have run out, or the next segment cannot be prepared. It
	// blocks until the next attempt, or returns false to give up. Nil gives up at once.
	Wait func(reason error) bool
	Log  *slog.Logger // nil means no log
}

func (o Options) withDefaults() Options {
	o.SegmentBytes = min(max(cmp.Or(o.SegmentBytes, normalBytes), minSegment), maxBatch)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	return o
}

// sectors returns the length of a segment.
func (o Options) sectors() int { return int(o.SegmentBytes / sectorSize) }

// Log is an open log. It is safe for concurrent use: Append, Compact, Reset and
// Close run one at a time, and each blocks until the disk is done.
//
// The errors of Append, Compact and Reset wrap [ErrFailed], [ErrExhausted],
// [ErrTooLarge] or [ErrClosed]. Other errors are about invalid arguments, and the log is unchanged.
type Log struct {
	opts Options
	dir  segmentDir
	turn chan struct{} // holds one element while a call runs: a mutex that works in virtual time

	// Used only by the call that holds turn.
	logIndex
	at        int        // number of the sector for the next batch
	synced    int        // number of the first sector that may not be durable
	sealed    []byte     // the content of the sectors from synced on
	chain     uint32     // over all batches
	ready     []*segment // prepared, to be used in this order
	spares    []*segment // for reuse
	preparing bool       // in the background; the result comes over made
	made      chan madeSegment
	failedAt  time.Time // when preparing failed last, zero after a success
	workers   sync.WaitGroup
	payload   []byte // a batch, reused
	failed    error  // wraps ErrFailed or ErrExhausted, and the cause
	closed    bool
	closeErr  error

	stats statsKeeper
}

// madeSegment is a prepared segment or the error.
type madeSegment struct {
	seg *segment
	err error
}

const (
	// maxSpares limits the segments that are kept for reuse, and the files that are kept open for that.
	maxSpares = 4
	// maxKept limits the size of the buffers that are kept between batches, and the bytes that are
	// written without a sync.
	maxKept = 4 << 20
)

// Append writes a batch with a new state, unless st is nil, and with entries. The entries must be
// in order and without a gap. They follow the log's last entry, or replace the existing entries
// from their first index on. If sync is true, this batch and all earlier batches are durable when
// Append returns nil. Otherwise the batch survives a crash of the process, but may be lost in a
// power failure. A batch is never kept in part.
//
// After an error that wraps [ErrFailed] the batch may be in the log or not; after
// any other error it is not. The log keeps no reference to entries or their data.
func (l *Log) Append(st *State, entries []Entry, sync bool) error {
	sync = sync && !mutation.Bug(mutation.SkipSync)
	if err := l.enter(); err != nil {
		return err
	}
	defer l.leave()
	if err := l.admits(entries); err != nil {
		return fmt.Errorf("wal: %w", err)
	}
	if st != nil || len(entries) > 0 {
		size := headLength + 64
		for i := range entries {
			size += entryOverhead + len(entries[i].Data)
			if size > maxBatch {
				return fmt.Errorf("wal: %w: more than %d bytes", ErrTooLarge, maxBatch)
			}
		}
		l.payload = appendHead(slices.Grow(l.payload[:0], size), kindAppend)
		l.payload = appendEntries(l.payload, st, entries)
		if err := l.write(reserve, sync); err != nil {
			return err
		}
		l.add(st, entries)
	}
	if sync {
		return l.sync()
	}
	return nil
}

// Compact drops the entries up to that index and term, durably, because a snapshot has them. It
// does nothing for an index that was compacted before. An index beyond the last entry is an error.
func (l *Log) Compact(index, term uint64) error {
	if err := l.enter(); err != nil {
		return err
	}
	defer l.leave()
	switch {
	case index <= l.base.index:
		return nil
	case index > l.last:
		return fmt.Errorf("wal: cannot compact up to %d: the last entry is %d", index, l.last)
	}
	base := position{index, term}
	l.payload = appendPosition(appendHead(l.payload[:0], kindCompact), base)
	if err := l.write(0, true); err != nil {
		return err
	}
	if err := l.sync(); err != nil {
		return err
	}
	l.base = base
	l.release()
	return nil
}

// Reset drops all entries, durably. The next entry follows the given index and term. A snapshot
// must hold the state up to that entry.
func (l *Log) Reset(index, term uint64, st State) error {
	if err := l.enter(); err != nil {
		return err
	}
	defer l.leave()
	base := position{index, term}
	l.payload = l.payload[:0]
	if err := l.rotate(kindReset, base.index, base, st); err != nil {
		return err
	}
	if err := l.sync(); err != nil {
		return err
	}
	l.reset(base, st)
	l.release()
	return nil
}

// Stats describes the log. It does not wait for the disk.
func (l *Log) Stats() Stats { return l.stats.get() }

// Close syncs the log and closes its files. A second Close returns the error of the first call.
func (l *Log) Close() error {
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
	if l.closed {
		return l.closeErr
	}
	l.closed = true
	l.closeErr = l.failed
	if l.failed == nil {
		l.closeErr = l.sync()
	}
	l.closeErr = errors.Join(l.closeErr, l.closeFiles())
	return l.closeErr
}

// closeFiles closes all files. Only an error from the current segment matters, because the other
// segments are already durable.
func (l *Log) closeFiles() (err error) {
	l.workers.Wait()
	if l.preparing {
		l.receive(<-l.made)
	}
	if len(l.segments) > 0 {
		err = l.current().close()
	}
	for _, seg := range slices.Concat(l.segments, l.ready, l.spares) {
		seg.close()
	}
	l.dir.handle.Close()
	return err
}

// enter acquires turn, unless the log has failed or is closed.
func (l *Log) enter() error {
	l.turn <- struct{}{}
	err := l.failed
	if l.closed {
		err = fmt.Errorf("wal: %w", ErrClosed)
	}
	if err != nil {
		<-l.turn
	}
	return err
}

// leave releases turn.
func (l *Log) leave() {
	if cap(l.payload) > maxKept {
		l.payload = nil
	}
	if cap(l.sealed) > maxKept && len(l.sealed) == 0 {
		l.sealed = nil
	}
	l.updateStats()
	<-l.turn
}

// fail ends the use of the log: its content on disk is unknown (S4).
func (l *Log) fail(err error) error {
	l.failed = fmt.Errorf("wal: %w: %w", ErrFailed, err)
	l.opts.Log.Error("the log on disk failed and is not used any more", "dir", l.dir.name, "error", err)
	return l.failed
}

// reserve is how many sectors at a segment's end only Compact may use, so that it can free
// segments when the disk is full.
const reserve = 8

// write writes the batch in l.payload. It begins the next segment if the batch would leave fewer
// than free sectors unused in the current segment.
func (l *Log) write(free int, sync bool) error {
	if len(l.segments) == 0 || l.at+sectorsFor(len(l.payload))+free > l.current().sectors {
		return l.rotate(kindBegin, l.last, l.base, l.state)
	}
	l.seal(l.payload)
	return l.put(sync)
}

// current returns the last segment, the only one that is written to.
func (l *Log) current() *segment { return l.segments[len(l.segments)-1] }

// seal appends a batch to l.sealed, for put to write.
func (l *Log) seal(payload []byte) {
	completeHead(payload, l.chain, l.synced)
	number := l.synced + len(l.sealed)/sectorSize
	l.sealed, l.chain = seal(l.sealed, payload, number, l.current().generation, l.chain)
}

// put writes what was sealed, and prepares the next segment if it is time.
func (l *Log) put(sync bool) error {
	if err := l.flush(sync); err != nil {
		return err
	}
	l.prepareAhead()
	return nil
}

// flush writes what was sealed since the last time, and with sync makes everything durable.
//
// When a resource has run out, it waits, and then writes everything since the last successful sync
// again: after a failed sync the system may have dropped it (S4).
func (l *Log) flush(sync bool) error {
	sync = sync || len(l.sealed) > maxKept
	start := time.Now()
	for {
		written := (l.at - l.synced) * sectorSize
		err := l.current().write(l.sealed[written:], int64(l.at)*sectorSize, sync)
		if err == nil {
			break
		}
		if !disk.IsTemporary(err) {
			return l.fail(err)
		}
		l.at = l.synced
		if !l.makeRoom() && !l.wait(err) {
			l.failed = fmt.Errorf("wal: %w: %w", ErrExhausted, err) // the batch may be incomplete on disk
			return l.failed
		}
		start = time.Now()
	}
	l.at = l.synced + len(l.sealed)/sectorSize
	if sync {
		l.stats.addSync(time.Since(start))
		l.synced, l.sealed = l.at, l.sealed[:0]
	}
	return nil
}

// sync makes everything durable.
func (l *Log) sync() error {
	if l.synced == l.at {
		return nil
	}
	return l.flush(true)
}

// wait reports whether to try again after err.
func (l *Log) wait(err error) bool { return l.opts.Wait != nil && l.opts.Wait(err) }

// makeRoom removes a spare segment because the disk is full, and reports whether it did. A write
// into a prepared segment needs space only on file systems that copy on write.
func (l *Log) makeRoom() bool {
	n := len(l.spares)
	if n == 0 {
		return false
	}
	spare := l.spares[n-1]
	l.spares = l.spares[:n-1]
	spare.close()
	return l.dir.fs.Remove(spare.path) == nil
}
