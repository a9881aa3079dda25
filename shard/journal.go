package shard

import (
	"context"
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/outcome"
)

// MaxEvent limits the JSON of one event of a [Journal], in bytes. The cluster's limit value_bytes
// may be lower.
const MaxEvent = journal.MaxEvent

// ErrUnreadable is returned by [OpenJournal] if a key of the journal is missing or damaged, if the
// snapshot or an event does not fit your types, or if your function panics or hangs at a stored
// event. The text names the key. Nothing was changed, so a worker of another release may be able to
// read it.
var ErrUnreadable = journal.ErrUnreadable

// Owned is a shard that this program owns: a [*Shard], or a *client.Shard. Only kith implements it.
type Owned interface {
	// JournalHost is for [OpenJournal].
	JournalHost() journal.Host
}

// Journal is the state of a shard, which follows the shard from owner to owner. The cluster's keys
// hold a snapshot of the state and the events since, both as JSON. Every node has all keys in
// memory, so a journal is for state of up to some megabytes.
//
// At a full quota, events that do not enlarge the state still work. Those that shrink it have a
// reserve of 512 KiB for their request IDs and results. The part of a snapshot beyond 4 MiB is written
// beside the old snapshot, so a larger state needs room for three times its size.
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
// event. It runs again for the same events on later owners, after a panic, at a full quota, and on
// request; see [Rehearsals]. So it must have no other effect, must not depend on clocks, chance or the
// order of a map, and must not call the journal. It never runs twice at a time for one shard, except
// that a call that takes a minute counts as a panic, and is left behind with its state. If that call
// returns after all, later ones in this process get four times as long as it took. While it
// hangs, reads and other events wait, and [Do] gives up with an unknown outcome. If the shard moves
// meanwhile, the event stays stored.
//
// After each snapshot the state is what JSON has decoded from it, also on the owner that wrote it.
// Snapshots follow as the events grow. An owner also writes one when the shard drains, for two seconds
// at most. It writes one two seconds after its last event, at most every ten seconds, if that takes at
// most 4 KiB or four times the bytes of the new events. It omits these two kinds if they would split a
// shared pointer, map or slice, or clear a field with the tag `json:"-"`.
//
// The draining shards of one worker share a budget of 64 MiB of snapshots. Those that have only
// replayed their events come last, with a second such budget. They keep the events if the replay has
// given other results than a [Machine] had acknowledged. If a drain omits its snapshot, the next owner
// replays the events. If that snapshot fails, as in a slow cluster, only the log says so.
//
// Errors:
//   - [ErrInvalid]: the shard already has a journal, or JSON would lose a part of State or Event,
//     such as an unexported field or an interface. A field with the tag `json:"-"` is allowed, and
//     is zero after each snapshot.
//   - [ErrUnreadable], also for a stored field that State or Event does not have.
//   - [ErrCount]: the set's journals were written with another number of shards.
//   - kv.ErrNotHeld: the shard is lost.
//
// An error changes nothing. Return it from the shard's function, so that another worker tries.
// OpenJournal does not notice deleted keys of the latest events, a new value in a known field, or
// what your UnmarshalJSON ignores.
func OpenJournal[State, Event any](ctx context.Context, s Owned, apply func(state *State, event Event)) (*Journal[State, Event], error) {
	if apply == nil {
		return openJournal[State, Event](ctx, s, nil, journal.Options{})
	}
	return openJournal(ctx, s, func(state *State, event Event) []byte { apply(state, event); return nil }, journal.Options{})
}

// Rehearsals makes the journals of this worker run their function again to check it. Use it in a
// staging system, or for a canary. A test does not need it for kithtest's Cluster.CheckJournals.
//
// An owner then replays its stored events on a copy of the state: after 4 and 16 events, when it
// falls idle within its first 64, and later with pauses that grow to an hour. If the state or a result
// differs, it saves its own state as it was before, and kith doctor names the field. The side effects
// of the function repeat. If it puts a map or pointer from outside into the state, a read during a
// rehearsal can see changes that the owner then undoes.
//
// Events wait meanwhile, so an owner omits a rehearsal of more than 4 MiB, or one that would take more
// than a tenth of a second. A function that blocks only in a rehearsal holds them up for a minute, once
// for each owner. After their first 64 events, the shards of one worker together rehearse about 32 KiB
// per second.
func Rehearsals() Option {
	return func(s *Set) { s.rehearsals = journal.RehearseOnce }
}

// NoRehearsals keeps kithtest's Cluster.CheckJournals from running the function of this worker's
// journals, and undoes an earlier [Rehearsals]. kith doctor then also has no notice when an owner skips
// the snapshot before a move, and a replay that gives other results is a notice instead of a warning.
func NoRehearsals() Option {
	return func(s *Set) { s.rehearsals = journal.RehearseNever }
}

const openOp = "open journal"

func openJournal[State, Event any](ctx context.Context, s Owned, apply journal.Apply[State, Event], options journal.Options) (*Journal[State, Event], error) {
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

	j, err := journal.Open(ctx, host, apply, options)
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

// Append records an event and applies it. When it returns nil, the event is on the disks of a
// majority, [Journal.Read] shows it, and every later owner has it once. Concurrent calls share a
// write. Append does not retain event: the function gets a copy that was decoded from its JSON.
//
// Append blocks until then, or until ctx or the shard ends. It works while the shard drains. If a
// reply of the cluster is lost, it finds out what has happened. So the outcome of an error is unknown
// only if ctx or the shard ends during the write. Then the event takes effect once or never, and
// before the event of any later Append. Once the shard has ended, every error matches kv.ErrNotHeld.
//
// After other errors the event has no effect:
//   - [ErrInvalid]: the event cannot be encoded, or the function has panicked or hung at it.
//   - kv.ErrTooLarge: see [MaxEvent].
//   - kv.ErrQuota: the cluster's quota has no room, even with a snapshot in place of the events.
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
// Several calls of fn can run at a time, and events wait for them. fn must not change the state, keep
// maps, slices or pointers of it, or call the journal.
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
