package shard

import (
	"context"
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/outcome"
)

// MaxEvent limits the JSON of one event of a [Journal], in bytes.
const MaxEvent = journal.MaxEvent

// ErrUnreadable is returned by [OpenJournal] if a key of the journal is missing or damaged, or if the
// state does not fit your type. The text names the key. Nothing was changed, so a worker of another
// release may be able to read the journal.
var ErrUnreadable = journal.ErrUnreadable

// Owned is a shard that this program owns: a [*Shard], or a *client.Shard. Only kith implements it.
type Owned interface {
	// JournalHost is for [OpenJournal].
	JournalHost() journal.Host
}

// Journal is the state of a shard, which follows the shard from owner to owner. The cluster's keys
// hold a snapshot of the state's JSON, and the changes since. Each write encodes the whole state, so
// choose a count of shards that keeps a state below about 100 KB.
//
// At a full quota, events that do not enlarge the state still work. Events that shrink the state have
// a reserve of 512 KiB for their request IDs and results. The part of a snapshot beyond 4 MiB is
// written beside the old snapshot, so a larger state needs room for three times its size.
//
// [OpenJournal] returns one. It is safe for concurrent use, and ends with its shard. If events come
// from other replicas or have results, use a [Machine].
type Journal[State, Event any] struct {
	name    string // SET/INDEX
	journal *journal.Journal[State, Event]
}

// OpenJournal loads the state that the former owners of s have recorded. Call it once in the
// function of the shard, before Handle. It blocks until the state is loaded, or until ctx or the
// shard ends. ctx has no effect afterwards. On a node it only reads memory.
//
// A new state is the zero value or, if State is a map, an empty one. apply changes the state by one
// event. The journal stores that change, so apply may use clocks and random numbers, and may differ
// between releases. It can run again for an event whose change was not stored, so it must have no
// other effect, and must not call the journal. Calls of apply for one shard never overlap, with one
// exception: a call that takes a minute counts as a panic, and the journal abandons that call and its
// copy of the state. If the abandoned call returns after all, later calls in this process get four
// times as long as it took. Other events wait while apply runs.
//
// A load calls apply only for events that an earlier release or an import has stored. The owner
// saves the resulting state before the first read. If that state does not fit or cannot be encoded as
// JSON, the owner saves it with its first write.
//
// The next owner gets an equal state, as kv.JSON defines it, or the event is refused. Here a pointer or
// a map in two places is refused too, because JSON would split it. A pointer that is not nil stays so,
// and an empty map stays empty, also with the tag omitempty.
//
// After any write, the state may be replaced by the one decoded from its JSON, in which a field with
// the tag `json:"-"` is zero. That always happens after an owner's first eight writes, and for a state
// of up to 4 KiB. It happens after every write if a part of State has its own method for encoding or
// decoding, such as UnmarshalJSON, or a map has times as keys. Such a write costs several times as much.
// time.Time, netip.Addr, net.IP, uuid.UUID, big.Int, json.Number and json.RawMessage do not count.
//
// Errors:
//   - [ErrInvalid]: the shard already has a journal, or JSON would lose a part of State or Event,
//     such as an unexported field or an interface.
//   - [ErrUnreadable]. This includes a stored field that State does not have, and a failure of apply
//     during a load.
//   - [ErrCount]: the set's journals were written with another number of shards.
//   - kv.ErrNotHeld: the shard is lost.
//
// An error changes nothing. Return it from the shard's function, so that another worker tries.
// OpenJournal does not notice deleted keys of the latest changes, a new value in a known field, or
// data that your UnmarshalJSON ignores. A journal whose keys were all deleted starts empty.
func OpenJournal[State, Event any](ctx context.Context, s Owned, apply func(state *State, event Event)) (*Journal[State, Event], error) {
	if apply == nil {
		return openJournal[State, Event](ctx, s, nil, journal.Retention{})
	}
	return openJournal(ctx, s, func(state *State, event Event) (none journal.Result) {
		apply(state, event)
		return none
	}, journal.Retention{})
}

const openOp = "open journal"

func openJournal[State, Event any](ctx context.Context, s Owned, apply journal.Apply[State, Event], keep journal.Retention) (*Journal[State, Event], error) {
	var host journal.Host
	if s != nil {
		host = s.JournalHost()
	}
	if host.Store == nil {
		return nil, notDone(openOp, "", fmt.Errorf("%w: the shard is not one that a worker has passed to its function", ErrInvalid))
	}

	name := fmt.Sprintf("%s/%d", host.Set, host.Index)
	if apply == nil {
		return nil, notDone(openOp, name, fmt.Errorf("%w: the function is nil", ErrInvalid))
	}

	j, err := journal.Open(ctx, host, apply, keep)
	if other, ok := errors.AsType[*journal.CountError](err); ok {
		err = &outcome.Error{
			Err:  fmt.Errorf("%w: this worker uses %d shards, but %v", ErrCount, host.Count, other),
			Hint: "use that count, change it with shard.Reshard, or delete the journals",
		}
	}
	if err != nil {
		return nil, notDone(openOp, name, err)
	}
	return &Journal[State, Event]{name: name, journal: j}, nil
}

// Append applies an event and stores its effect. When it returns nil, the effect is on the disks of a
// majority, [Journal.Read] shows it, and every later owner sees the effect exactly once. Concurrent
// calls share a write. Append does not retain event: the function gets a copy that was decoded from
// its JSON.
//
// Append blocks until the effect is stored, or until ctx or the shard ends. It works while the shard
// drains. If a reply of the cluster is lost, Append finds out whether the write took effect. So the
// outcome of an error is unknown only if ctx or the shard ends during the write. Then the event takes
// effect once or never, and before the event of any later Append. Once the shard has ended, every
// error matches kv.ErrNotHeld.
//
// After other errors the event has no effect:
//   - [ErrInvalid]: the function has panicked or hung on the event, or JSON would change the event or
//     the state after it, as with a NaN, a string that is not UTF-8, or a pointer in two places.
//     The text has the path of the field.
//   - kv.ErrTooLarge: see [MaxEvent].
//   - kv.ErrQuota: the cluster's quota has no room, even with a snapshot in place of the changes.
//   - kv.ErrNotHeld: the shard is lost.
//   - the errors of all calls to the cluster.
func (j *Journal[State, Event]) Append(ctx context.Context, event Event) error {
	_, err := j.journal.Append(ctx, event, journal.Request{})
	return outcome.With(appendOp, j.name, err, outcome.Unknown)
}

const appendOp = "append to journal"

// Read calls fn with the state, which has all events for which Append has returned nil, and only
// events that are stored. It does not ask the cluster; after the shard is lost, the state is old.
//
// Read does not wait for a write in flight. fn then gets a copy of the last stored state, which the
// journal keeps from the first such read on. Read blocks until the write has ended in two cases:
//   - State has a field with the tag `json:"-"`, or a part with its own methods for JSON or text.
//     Types such as time.Time, big.Int and netip.Addr do not count.
//   - Append has returned an unknown outcome for an event of that write.
//
// Several calls of fn can run at a time. Keep fn short, because events and later reads may wait for
// it. fn must not change the state, retain its maps, slices or pointers, or call the journal.
func (j *Journal[State, Event]) Read(fn func(state *State)) { j.journal.Read(fn) }

// DeleteJournals deletes the journals of all shards of the set in one change, whatever count they
// were written with, together with their former copy and their reports. It blocks as
// kv.Store.DeletePrefix does. While the set has workers it fails with [ErrInvalid].
func (s *Set) DeleteJournals(ctx context.Context) error {
	const op = "delete journals"
	if s.invalid != nil {
		return notDone(op, s.name, s.invalid)
	}

	if err := s.checkStopped(ctx); err != nil {
		return notDone(op, s.name, err)
	}

	return outcome.With(op, s.name, journal.Delete(ctx, s.JournalAdmin()), outcome.Unknown)
}
