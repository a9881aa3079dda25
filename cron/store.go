package cron

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith/kv"
)

// errNoRoom means that the limits of the cluster leave no room for the record of a job.
var errNoRoom = errors.New("there is no room for its status")

// store reads and writes the record of one job.
//
// Each write has one condition, because the limit txn_ops may be 1: the leader of the group still
// leads or, for a stand-in, the key has not changed.
type store struct {
	keys   *kv.Store
	key    string
	holder kv.Holder     // nil for a stand-in
	writes chan struct{} // see Schedule

	revision kv.Revision // of the key, 0 if it does not exist
	size     int         // of its value
}

// read returns the record, which is empty if there is none, and the revision of the cluster.
func (s *store) read(ctx context.Context) (record, kv.Revision, error) {
	page, err := s.keys.List(ctx, s.key, kv.Limit(1))
	if err != nil {
		return record{}, 0, err
	}

	s.revision, s.size = 0, 0
	if len(page.Entries) == 0 || page.Entries[0].Key != s.key {
		return record{}, page.Revision, nil
	}

	entry := page.Entries[0]
	s.revision, s.size = entry.Revision, len(entry.Value)
	var r record
	if json.Unmarshal(entry.Value, &r) != nil { // another program has written the key
		r = record{}
	}
	return r, page.Revision, nil
}

// write replaces the record. If a limit refuses it, write shortens it to a size that the limit
// permits. If no size is permitted, the error is errNoRoom.
func (s *store) write(ctx context.Context, r record, lifetime time.Duration) error {
	value := r.encode()
	err := s.set(ctx, value, lifetime)

	for _, size := range []int{reserved, s.size} {
		if !exceedsLimit(err) || size >= len(value) {
			continue
		}
		if shorter := r.encodeIn(size); shorter != nil {
			value = shorter
			err = s.set(ctx, value, lifetime)
		}
	}

	if exceedsLimit(err) {
		return fmt.Errorf("%w: %w", errNoRoom, err)
	}
	return err
}

func exceedsLimit(err error) bool {
	return errors.Is(err, kv.ErrQuota) || errors.Is(err, kv.ErrTooLarge)
}

func (s *store) set(ctx context.Context, value []byte, lifetime time.Duration) error {
	s.writes <- struct{}{}
	defer func() { <-s.writes }()

	revision, err := s.keys.Set(ctx, s.key, value, s.condition(), kv.TTL(lifetime))
	if err == nil {
		s.revision, s.size = revision, len(value)
	}
	return err
}

// remove deletes the record. It checks the condition even if there is no record.
func (s *store) remove(ctx context.Context) error {
	s.writes <- struct{}{}
	defer func() { <-s.writes }()

	_, err := s.keys.Delete(ctx, s.key, s.condition())
	if err == nil {
		s.revision, s.size = 0, 0
	}
	return err
}

func (s *store) condition() kv.Condition {
	if s.holder != nil {
		return kv.IfHeld(s.holder)
	}
	return kv.IfRevision(s.revision)
}
