package kithscs

import (
	"context"
	"errors"
	"time"

	"github.com/kith-go/kith/kv"
)

// canSkipWrite reports whether TouchAfter lets the stored session stand for the one to commit.
func (s *Store) canSkipWrite(ctx context.Context, key string, session record) (bool, error) {
	if s.touchAfter == 0 {
		return false, nil
	}

	// The node's copy saves a changed session the round trip of a read.
	copied, err := s.stale.Get(ctx, key)
	if err != nil || !s.standsFor(copied, session) {
		return false, nil
	}

	// The copy may lack a change that this commit must overwrite.
	current, err := s.keys.Get(ctx, key)
	if errors.Is(err, kv.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return current.Revision == copied.Revision || s.standsFor(current, session), nil
}

// standsFor reports whether an entry has the session's data, and ends with it or slightly earlier.
func (s *Store) standsFor(entry kv.Entry, session record) bool {
	stored, valid, err := s.open(entry)
	if err != nil || !valid || session.expiry.Before(stored.expiry) {
		return false
	}

	// The TTL ends first if the clock of the last writer is ahead of this one.
	requested, left := time.Until(session.expiry), min(time.Until(stored.expiry), entry.TTL)
	if requested-left >= s.touchAfter || left < requested/2 {
		return false
	}
	return isSameData(stored.data, session.data)
}
