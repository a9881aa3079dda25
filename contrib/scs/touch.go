package kithscs

import (
	"context"
	"errors"
	"time"

	"github.com/kith-go/kith/kv"
)

// canSkipWrite reports whether TouchAfter allows keeping the stored session instead of writing this
// session.
func (s *Store) canSkipWrite(ctx context.Context, key string, session record) (bool, error) {
	if s.touchAfter == 0 {
		return false, nil
	}

	// Check the node's copy first, so that a changed session avoids the round trip of a
	// linearizable read.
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

// standsFor reports whether an entry has the session's data, and expires at the same time or
// slightly earlier.
func (s *Store) standsFor(entry kv.Entry, session record) bool {
	stored, valid, err := s.open(entry)
	if err != nil || !valid || session.expiry.Before(stored.expiry) {
		return false
	}

	// The TTL ends first if the last writer's clock is ahead of this replica's clock.
	requested, left := time.Until(session.expiry), min(time.Until(stored.expiry), entry.TTL)
	if requested-left >= s.touchAfter || left < requested/2 {
		return false
	}
	return isSameData(stored.data, session.data)
}
