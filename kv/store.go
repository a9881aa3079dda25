package kv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"time"
	"unicode/utf8"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
)

// Revision identifies a change. Each change of a key, lock, group, session or event increases the
// cluster's revision by one; a transaction is one change. A key is at the revision of its last
// change. Revision 0 stands for a key that does not exist.
type Revision uint64

// Entry is a key as it was when it was read.
type Entry struct {
	// Key is the name of the key. In a long listing or a watch, it may share its memory with about
	// 30 other names. If you keep a few of these names for a long time, copy them with
	// strings.Clone.
	Key   string
	Value []byte // owned by the caller; nil if it is empty
	// Revision is the revision of the last change, and Created the revision of the change that created
	// the key.
	Revision, Created Revision
	// TTL is the time until the key expires, by this node's estimate of the cluster's time. It is 0
	// if the key does not expire. A key that has expired but is not deleted yet has a TTL of 1 ms.
	// On a node that is cut off, stale reads show such a key until the node reconnects. After an
	// outage, the TTL can be longer than before.
	TTL time.Duration
	// Ephemeral keys are deleted with the session that they belong to.
	Ephemeral bool
	// Directory marks an entry of a listing with a [Delimiter] that stands for all keys that begin
	// with Key. Its other fields are zero.
	Directory bool
}

// Store reads and writes the cluster's keys. kith's Node.KV returns one. It is safe for concurrent use.
type Store struct {
	replica  replica.Replica
	stale    bool              // reads do not ask the cluster
	restart  *replica.CatchUp  // stale reads wait for it after a restart; may be nil
	turns    *turns            // coordinates calls of Update; shared with the result of Stale
	defaults *replica.Defaults // of the keys that the node follows
}

// NewStore returns the store of a node's replica. The replica has an internal type, so programs call
// kith's Node.KV instead.
func NewStore(r replica.Replica) *Store {
	return &Store{replica: r, turns: new(turns), defaults: replica.DefaultsOf(r)}
}

// Stale returns a store that reads this node's own copy of the keys, without asking the cluster. The
// copy is usually up to date, but can be old on a node that is cut off. It never reverts to an older
// state while the node runs. Writes work as in any other store.
//
// Stale reads block only after a restart, until the node has applied its own log or their context
// ends. They then wait for the changes that the node has missed, but no longer than until 300 ms
// after Start. A watch that begins before the log is applied waits up to 3 s for those changes. The
// wait for missed changes never takes more than half the time to the context's deadline. On a node
// that has no state, reads fail at once.
func (s *Store) Stale() *Store {
	return &Store{replica: s.replica, stale: true, restart: replica.CatchUpOf(s.replica), turns: s.turns, defaults: s.defaults}
}

// current returns a store whose reads ask the cluster.
func (s *Store) current() *Store {
	return &Store{replica: s.replica, turns: s.turns, defaults: s.defaults}
}

// barrier waits until this node's copy is current enough for replica.Read.
func (s *Store) barrier(ctx context.Context, op, name string) error {
	s.restart.Await(ctx)
	return s.confirm(ctx, op, name)
}

// confirm checks a read and, unless the store is stale, waits until a majority has confirmed this node's copy.
func (s *Store) confirm(ctx context.Context, op, name string) error {
	if err := checkText(op, name, name); err != nil {
		return err
	}
	if s.stale {
		if ctx.Err() != nil {
			return notDone(op, name, context.Cause(ctx))
		}
		return nil
	}
	return outcome.With(op, name, s.replica.Barrier(ctx), outcome.NotDone)
}

// checkText returns an error if text is not valid UTF-8. op and name describe the call.
func checkText(op, name, text string) error {
	if !utf8.ValidString(text) {
		return notDone(op, name, fmt.Errorf("%w: %q is not valid UTF-8", ErrInvalid, text))
	}
	return nil
}

// barrierSince is barrier for a caller that knows of a change at the given revision. If this node's
// copy does not have that change yet, even a stale store asks the cluster.
func (s *Store) barrierSince(ctx context.Context, op, name string, revision Revision) error {
	if s.stale {
		s.catchUp(ctx)

		behind := false
		err := replica.Read(ctx, s.replica, func(m *state.Machine) { behind = uint64(revision) > m.Revision() })
		if err != nil || behind {
			s = s.current()
		}
	}
	return s.confirm(ctx, op, name)
}

// catchUpTimeout is enough for a node that has restarted to find a leader.
const catchUpTimeout = 3 * time.Second

// catchUp delays a stale watch after a restart. If the node is still applying its log, catchUp also
// waits for the changes that the node has missed, so that the watch does not report them as new.
// Without a majority it gives up, after at most half of the caller's time. If the log is already
// applied, it waits as other stale reads do.
func (s *Store) catchUp(ctx context.Context) {
	if _, ok := errors.AsType[*replica.ReplayError](s.replica.View(func(*state.Machine) {})); !ok {
		s.restart.Await(ctx)
		return
	}
	if _ = replica.Read(ctx, s.replica, func(*state.Machine) {}); ctx.Err() != nil {
		return
	}

	limit := catchUpTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_ = s.replica.Barrier(ctx) // if this fails, the watch uses the node's own copy
}

// Get returns the key's entry, or ErrNotFound. It returns every write that was acknowledged before the
// call, on any node. It blocks until a majority has confirmed that, or until ctx or the node ends;
// a stale store needs no majority.
func (s *Store) Get(ctx context.Context, key string) (Entry, error) {
	const op = "get"
	if err := s.barrier(ctx, op, key); err != nil {
		return Entry{}, err
	}
	var read struct { // in one allocation
		item  state.Item
		found bool
		now   uint64
	}
	err := replica.Read(ctx, s.replica, func(m *state.Machine) {
		read.item, read.found = m.Get(key)
		if read.item.Expires != 0 { // other reads need no clock
			read.now = m.EstimatedTime()
		}
	})
	if err == nil && !read.found {
		err = ErrNotFound
	}
	if err != nil {
		return Entry{}, outcome.With(op, key, err, outcome.NotDone)
	}
	return s.newEntry(&read.item, read.now), nil
}

// newEntry returns the entry for an item at the agreed time now.
func (s *Store) newEntry(item *state.Item, now uint64) Entry {
	e := Entry{
		Key: item.Key, Revision: Revision(item.Revision), Created: Revision(item.Created),
		TTL: remaining(item.Expires, now), Ephemeral: item.Session != 0,
	}
	if len(item.Value) == 0 {
		return e
	}

	e.Value = item.Value
	if _, shared := s.replica.(replica.SharedValues); !shared {
		e.Value = bytes.Clone(item.Value)
	}
	return e
}

// remaining returns the time until expires, or 0 if the key does not expire. So it must not return
// 0 for a key that has expired and is about to be deleted.
func remaining(expires, now uint64) time.Duration {
	switch {
	case expires == 0:
		return 0
	case expires <= now:
		return time.Millisecond
	}
	return millis(expires - now)
}

// millis converts milliseconds, up to the longest duration.
func millis(ms uint64) time.Duration {
	const longest = math.MaxInt64 / uint64(time.Millisecond)
	return time.Duration(min(ms, longest)) * time.Millisecond
}
