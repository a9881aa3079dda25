package wal

import (
	"fmt"
	"slices"

	"github.com/kith-go/kith/internal/base/disk"
)

// Recovered is the content of a log that was opened.
type Recovered struct {
	Index, Term uint64  // of the entry before the first
	Entries     []Entry // from Index+1 on, without a gap
	State       State
}

// TermAt returns the term of an entry. index must be r.Index, or that of one of the entries.
func (r *Recovered) TermAt(index uint64) uint64 {
	if index == r.Index {
		return r.Term
	}
	return r.Entries[index-r.Index-1].Term
}

// Open opens the log in dir, or creates it, and returns its content. It discards an unfinished
// batch that a crash has left, and makes the rest durable.
//
// Open returns a *DamageError for damage that no crash can explain, and an error that wraps
// [ErrVersion] if another release wrote the log. In both cases the files are unchanged. An error
// that wraps [ErrFailed] means that a sync failed. The caller must lock dir (disk.FS.Lock), and
// must not reopen a log that has failed (S3, S4).
func Open(fs disk.FS, dir string, opts Options) (*Log, *Recovered, error) {
	l := &Log{
		opts: opts.withDefaults(),
		dir:  segmentDir{fs: fs, name: dir, version: version},
		turn: make(chan struct{}, 1),
		made: make(chan madeSegment, 1),
	}
	if err := fs.MkdirAll(dir); err != nil {
		return nil, nil, fmt.Errorf("wal: %w", err)
	}
	names, err := fs.OpenDir(dir)
	if err != nil {
		return nil, nil, fmt.Errorf("wal: %w", err)
	}
	l.dir.handle = names
	r, err := l.recover()
	if err != nil {
		l.closeFiles()
		return nil, nil, err
	}
	l.updateStats()
	return l, r, nil
}

// Read returns the content of a log without changing its files, which must have the given version.
// Versions 1 and 2 differ only in the data of their entries. An unfinished batch is left out. The
// errors are those of [Open]. An error that matches os.ErrNotExist means that the directory is
// missing.
func Read(fs disk.FS, dir string, version uint32) (*Recovered, error) {
	l := &Log{dir: segmentDir{fs: fs, name: dir, version: version}}
	found, err := l.listFiles()
	if err != nil {
		return nil, err
	}

	r := &replay{logIndex: &l.logIndex}
	if _, _, err := l.read(found.segments, r); err != nil {
		return nil, err
	}
	return &Recovered{Index: l.base.index, Term: l.base.term, Entries: r.entries, State: l.state}, nil
}

// recover reads the log and repairs what a crash left.
func (l *Log) recover() (*Recovered, error) {
	found, err := l.listFiles()
	if err != nil {
		return nil, err
	}
	r := &replay{logIndex: &l.logIndex}
	end, cut, err := l.read(found.segments, r)
	if err != nil {
		return nil, err
	}
	if cut.segment != nil {
		if err := l.wipe(cut); err != nil {
			return nil, err
		}
	}
	if err := l.resume(end, r.chain); err != nil {
		return nil, err
	}
	if err := l.cleanUp(found); err != nil {
		return nil, err
	}
	if cut.segment != nil {
		l.opts.Log.Info("removed an unfinished batch after a crash", "file", cut.segment.path, "offset", cut.offset())
	}
	return &Recovered{Index: l.base.index, Term: l.base.term, Entries: r.entries, State: l.state}, nil
}

// files are the log's files in the directory.
type files struct {
	segments  []*segment // with consecutive generations, oldest first
	forgotten []string   // older segments, which had already been removed
	spares    []*segment
	temps     []string
}

// listFiles lists the directory. Segments are removed oldest first, but after a crash an older
// segment may reappear while a later one stays removed. So listFiles treats all segments before a
// gap as removed. If they were still needed, reading the remaining segments fails.
func (l *Log) listFiles() (files, error) {
	names, err := l.dir.fs.List(l.dir.name)
	if err != nil {
		return files{}, fmt.Errorf("wal: %w", err)
	}
	var found files
	for _, name := range names { // sorted, and so in the order of generations
		generation, suffix, ok := parseName(name)
		if !ok {
			continue
		}
		path := l.dir.path(generation, suffix)
		switch suffix {
		case segmentSuffix:
			if n := len(found.segments); n > 0 && found.segments[n-1].generation+1 != generation {
				for _, seg := range found.segments {
					found.forgotten = append(found.forgotten, seg.path)
				}
				found.segments = nil
			}
			found.segments = append(found.segments, &segment{generation: generation, path: path})
		case spareSuffix:
			found.spares = append(found.spares, &segment{generation: generation, path: path})
		case tempSuffix:
			found.temps = append(found.temps, path)
		}
	}
	if len(found.segments) == 0 && len(found.spares) > 0 {
		return files{}, &DamageError{File: l.dir.name, What: "there are spare segments but none in use"}
	}
	return found, nil
}

// read reads the segments in order. It adds the segments with content to the logIndex, and the
// empty segments, which can only be at the end, to l.ready. It returns where the log ends, and
// where a torn batch must be cut off. The torn batch is either at that end, or in the empty segment
// after it.
func (l *Log) read(segments []*segment, r *replay) (end, cut tail, err error) {
	for _, seg := range segments {
		s, err := l.dir.scan(seg, r.buffer)
		if err != nil {
			return tail{}, tail{}, err
		}
		r.buffer = s.sectors
		t, err := r.segment(s)
		if err != nil {
			return tail{}, tail{}, err
		}
		if t.written > 1 { // then all earlier segments were complete and synced
			if cut.segment != nil {
				return tail{}, tail{}, &DamageError{File: cut.segment.path, Offset: cut.offset(), What: "a batch is unfinished, but there are later ones"}
			}
			if len(l.ready) > 0 {
				return tail{}, tail{}, &DamageError{File: l.ready[0].path, Offset: sectorSize, What: "the segment is empty, but a later one is not"}
			}
		}
		if t.torn() {
			cut = t
		}
		if t.end == 1 {
			l.ready = append(l.ready, seg)
		} else {
			end = t
		}
	}
	if end.segment == nil && len(segments) > 0 && segments[0].generation != 1 {
		return tail{}, tail{}, &DamageError{File: segments[0].path, Offset: sectorSize, What: "the segment is empty, and those before it are missing"}
	}
	return end, cut, r.finish()
}

// wipe overwrites an unfinished batch with zeros, durably, so that it is never read as a part of
// later batches.
func (l *Log) wipe(t tail) error {
	f, err := l.dir.fs.Open(t.segment.path)
	if err != nil {
		return fmt.Errorf("wal: %w", err)
	}
	defer f.Close() // synced
	zeros := make([]byte, (t.written-t.end)*sectorSize)
	for {
		_, err := f.WriteAt(zeros, t.offset())
		written := err == nil
		if written {
			err = f.Sync()
		}
		switch {
		case err == nil:
			return nil
		case disk.IsTemporary(err) && l.wait(err):
		case written: // the zeros may not be on the disk
			return l.fail(err)
		default:
			return fmt.Errorf("wal: %w", err)
		}
	}
}

// resume prepares the last segment for writing. Its content may have been written by a process that
// died before it synced, or whose sync failed. Then a sync alone proves nothing, so the content is
// written again.
func (l *Log) resume(end tail, chain uint32) error {
	if end.segment == nil {
		return nil
	}
	if err := l.dir.open(end.segment); err != nil {
		return fmt.Errorf("wal: %w", err)
	}
	l.chain, l.sealed = chain, end.unsynced
	l.synced = end.end - len(end.unsynced)/sectorSize
	l.at = l.synced
	return l.flush(true)
}

// cleanUp removes files that are not needed, and makes the names of the others durable.
func (l *Log) cleanUp(found files) error {
	for len(found.spares) > maxSpares {
		found.forgotten = append(found.forgotten, found.spares[0].path)
		found.spares = found.spares[1:]
	}
	for _, path := range slices.Concat(found.forgotten, found.temps) {
		if err := l.dir.fs.Remove(path); err != nil {
			return fmt.Errorf("wal: %w", err)
		}
	}
	if err := l.dir.handle.Sync(); err != nil {
		return fmt.Errorf("wal: %w", err)
	}
	for _, spare := range found.spares {
		if err := l.measure(spare); err != nil {
			return fmt.Errorf("wal: %w", err)
		}
		l.spares = append(l.spares, spare)
	}
	if len(l.segments)+len(l.ready) == 0 {
		if _, err := l.next(0); err != nil {
			return err
		}
	}
	l.release()
	if len(l.ready) > 0 {
		l.dir.open(l.ready[0]) // best effort: Log.next opens it otherwise
	}
	return nil
}

// measure opens a spare segment and sets its number of sectors.
func (l *Log) measure(spare *segment) error {
	if err := l.dir.open(spare); err != nil {
		return err
	}
	size, err := spare.file.Size()
	spare.sectors = int(size / sectorSize)
	return err
}
