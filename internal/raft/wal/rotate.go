package wal

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"
)

// rotate begins the next segment with a batch of kind k that holds the log's state, followed by the
// batch in l.payload, if any. It syncs the current segment first, so that only the last segment can
// have a torn tail.
func (l *Log) rotate(k kind, last uint64, base position, st State) error {
	begin := appendBegin(appendHead(nil, k), uint32(l.at), last, base, st)
	next, err := l.next(1 + sectorsFor(len(begin)) + sectorsFor(len(l.payload)) + reserve)
	if err != nil {
		return err
	}
	if err := l.sync(); err != nil {
		return err
	}
	l.leaveSegment()
	l.ready = slices.Delete(l.ready, 0, 1)
	l.segments = append(l.segments, next)
	l.at, l.synced = 1, 1
	l.seal(begin)
	if len(l.payload) > 0 {
		l.seal(l.payload)
	}
	return l.put(false)
}

// leaveSegment closes the current segment, unless it will soon become a spare. Such segments stay
// open, so that the log can continue even if no file can be opened.
func (l *Log) leaveSegment() {
	if len(l.segments) == 0 {
		return
	}
	open := len(l.spares)
	for _, seg := range l.segments {
		if seg.file != nil {
			open++
		}
	}
	if open > maxSpares {
		l.current().close() // it is durable already
	}
}

// next returns the next segment, which is open and has at least the given number of sectors. The
// segment stays first in l.ready. If there is no such segment, next waits.
func (l *Log) next(sectors int) (*segment, error) {
	for {
		seg, err := l.prepared(sectors)
		if err == nil {
			return seg, nil
		}
		if !l.wait(err) {
			return nil, fmt.Errorf("wal: %w: %w", ErrExhausted, err)
		}
	}
}

func (l *Log) prepared(sectors int) (*segment, error) {
	if len(l.ready) == 0 && l.preparing {
		l.receive(<-l.made)
	}
	generation := l.nextGeneration()
	if len(l.ready) > 0 {
		seg := l.ready[0]
		if seg.sectors >= sectors {
			return seg, l.dir.open(seg)
		}
		// A longer segment replaces it under the same name.
		seg.close()
		generation = seg.generation
	}
	var spare *segment
	if sectors <= l.opts.sectors() {
		spare = l.takeSpare()
	}
	seg, err := l.dir.make(generation, spare, max(sectors, l.opts.sectors()))
	if err != nil {
		return nil, err
	}
	l.ready = append([]*segment{seg}, l.ready[min(1, len(l.ready)):]...)
	return seg, l.dir.open(seg)
}

// nextGeneration returns the generation of the next segment to be prepared. Each is used once.
func (l *Log) nextGeneration() uint32 {
	newest := uint32(0)
	if n := len(l.ready); n > 0 {
		newest = l.ready[n-1].generation
	} else if len(l.segments) > 0 {
		newest = l.current().generation
	}
	return newest + 1
}

// takeSpare returns a spare segment that is open, or nil.
func (l *Log) takeSpare() *segment {
	for i, spare := range slices.Backward(l.spares) {
		err := l.dir.open(spare)
		if err == nil {
			// It will be overwritten, so a crash must not bring back its name as a segment.
			err = l.dir.handle.Sync()
		}
		if err == nil || errors.Is(err, os.ErrNotExist) {
			l.spares = slices.Delete(l.spares, i, i+1)
		}
		if err == nil {
			return spare
		}
	}
	return nil
}

// retryInterval is the time between two attempts to prepare a segment in the background.
const retryInterval = 100 * time.Millisecond

// prepareAhead starts to prepare the next segment when half of the current segment is used.
func (l *Log) prepareAhead() {
	if l.opts.Foreground || len(l.ready) > 0 || 2*l.at < l.current().sectors {
		return
	}
	if l.preparing {
		select {
		case m := <-l.made:
			l.receive(m)
		default:
		}
	}
	if l.preparing || len(l.ready) > 0 || !l.failedAt.IsZero() && time.Since(l.failedAt) < retryInterval {
		return
	}
	l.preparing = true
	generation, spare := l.nextGeneration(), l.takeSpare()
	l.workers.Go(func() {
		seg, err := l.dir.make(generation, spare, l.opts.sectors())
		l.made <- madeSegment{seg, err}
	})
}

// receive takes a segment that was prepared in the background.
func (l *Log) receive(m madeSegment) {
	l.preparing = false
	if m.err == nil {
		l.ready, l.failedAt = append(l.ready, m.seg), time.Time{}
		return
	}
	if l.failedAt.IsZero() { // otherwise it was logged
		l.opts.Log.Warn("cannot prepare the next segment of the log; retrying", "dir", l.dir.name, "error", m.err)
	}
	l.failedAt = time.Now()
}

// release turns the segments that are not needed into spares or removes them. After an error it
// tries again the next time.
func (l *Log) release() {
	for _, seg := range l.unneeded() {
		var err error
		if len(l.spares) < maxSpares && seg.sectors <= l.opts.sectors() {
			if err = l.dir.rename(seg, spareSuffix); err == nil {
				l.spares = append(l.spares, seg)
			}
		} else {
			seg.close()
			err = l.dir.fs.Remove(seg.path)
		}
		if err != nil {
			l.opts.Log.Warn("cannot remove a segment of the log", "file", seg.path, "error", err)
			return
		}
		l.segments = l.segments[1:]
	}
}
