package store

import (
	"time"

	"github.com/kith-go/kith/internal/base/timeline"
)

// keptSnapshots is how many snapshots stay on disk: the newest, and its predecessor for debugging.
const keptSnapshots = 2

// Write writes the batch of Next, and may run concurrently with all methods but Close. It blocks
// until the disk is done, and during a shortage until the store's context ends. After an error the
// store can only be closed.
func (s *Store) Write(b *Batch) error {
	defer s.began.Store(nil)

	var err error
	if r := b.reset; r != nil {
		_, err = s.run(func() error { return s.wal.Reset(r.index, r.term, r.hard) })
	}
	if err == nil {
		b.SyncTime, err = s.run(func() error { return s.wal.Append(b.hard, b.entries, b.sync) })
	}
	if c := b.compact; c != nil && err == nil {
		_, err = s.run(func() error { return s.wal.Compact(c.index, c.term) })
	}
	if err != nil {
		s.failed = true
		return s.markIfFailed(err)
	}

	if !b.sync {
		b.SyncTime = 0
	} else if b.hard != nil {
		s.syncedTerm.Store(b.hard.Term)
	}
	if b.reset != nil || b.compact != nil {
		if err := s.snaps.Prune(keptSnapshots); err != nil {
			s.cfg.Log.Warn("cannot remove old snapshots", "error", err)
		}
	}
	return nil
}

// run calls an operation of the log. It returns how long that took, or 0 after a shortage.
func (s *Store) run(operation func() error) (time.Duration, error) {
	began := time.Now()
	s.began.Store(&began)
	if err := operation(); err != nil {
		return 0, err
	}

	if s.retries == 0 {
		return time.Since(began), nil
	}
	s.endShortage()
	s.cfg.Timeline.Add(timeline.Event{Kind: timeline.Disk, Text: "it can write to its log again"})
	return 0, nil
}

// Busy returns how long the disk has worked on its current operation, 0 if it is idle. It is safe
// for concurrent use.
func (s *Store) Busy() time.Duration {
	if began := s.began.Load(); began != nil {
		return time.Since(*began)
	}
	return 0
}
