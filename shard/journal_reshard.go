package shard

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/outcome"
)

// Journals are the journals of a set: a [*Set], or the result of client.Client.ShardJournals. Only
// kith implements it.
type Journals interface {
	// JournalAdmin is for [Reshard].
	JournalAdmin() journal.Admin
}

// ReshardOption is an option of [Reshard].
type ReshardOption struct{ losses []string }

// AllowLoss lets [Reshard] succeed although split seems to lose these parts of the state. The error
// of Reshard prints the names to pass. A name is a path like "state.Carts" or
// "state.Users[].Sessions", and allows the new states to have fewer entries at that path, or none.
// The name "keys" allows split to use keys that differ from the callers' keys.
func AllowLoss(names ...string) ReshardOption { return ReshardOption{slices.Clone(names)} }

// Reshard converts the stored journals of a set to the count of the argument set. It loads each old
// state as [OpenMachine] does, and passes it to split, which must copy each part to the new state of
// its key:
//
//	func(from *Seats, to func(key string) *Seats) {
//		for seat, customer := range *from {
//			(*to(seat))[seat] = customer
//		}
//	}
//
// A new state begins as in [OpenJournal], and can get parts of several old states. Request IDs move,
// too. If your function has no result, wrap it in one that returns struct{}.
//
// The new journals replace the old ones in one change. If they do not fit into one transaction, the
// quota must have room for both the old and the new journals. After a crash or an error, either the
// old or the new journals are complete: call Reshard again. Reshard does nothing if the count is
// right or there are no journals, and concurrent calls wait for each other, so every replica can call
// it before [Set.Run]. Workers that start during the conversion fail with [ErrCount].
//
// Reshard fails and changes nothing if split leaves a field empty in all new shards, drops entries of
// a map or a slice, or uses keys that differ from the callers' keys; see [AllowLoss]. It does not
// compare values.
//
// The old journals stay as the set's former copy, for [UndoReshard], until [DiscardFormerJournals],
// the next conversion, or a write that needs their room in the quota. After a conversion with an
// allowed loss, later conversions keep that copy until the set has had an event. A conversion that
// fails keeps the copy too, unless the new journals needed its room. If the quota is tight, Reshard
// writes the copy last, so an interruption can leave the set without a copy.
//
// Reshard blocks until it is done, or until ctx ends. It waits up to 70 seconds for workers of the
// old count to go, because after a stop of the whole cluster these workers stay registered longer
// than their processes. Errors are [ErrInvalid], [ErrUnreadable] and the errors of writing keys.
// ErrInvalid includes the cases in which those workers stay, or split panics or loses data.
func Reshard[State, Event, Result any](ctx context.Context, set Journals, apply func(state *State, event Event) Result, split func(from *State, to func(key string) *State), options ...ReshardOption) error {
	const op = "reshard"
	if set == nil || apply == nil || split == nil {
		return notDone(op, "", fmt.Errorf("%w: the set or a function is nil", ErrInvalid))
	}

	admin := set.JournalAdmin()
	if err := cmp.Or(checkName(admin.Set), checkCount(admin.Count)); err != nil {
		return notDone(op, admin.Set, err)
	}

	var allowed []string
	for _, option := range options {
		allowed = append(allowed, option.losses...)
	}
	return outcome.With(op, admin.Set, journal.Reshard(ctx, admin, withEncodedResult(apply), split, allowed), outcome.Unknown)
}

// Errors of [UndoReshard].
var (
	// ErrNoFormerJournals means that the set has no complete former copy.
	ErrNoFormerJournals = journal.ErrNoCopy
	// ErrJournalsChanged means that going back would lose the events since [Reshard].
	ErrJournalsChanged = journal.ErrNewEvents
)

// UndoReshard replaces the journals of a set by the former copy that [Reshard] has kept, and returns
// their count. The count of set does not matter. With force, UndoReshard proceeds even if the
// journals have changed since Reshard. The events since then are lost.
//
// UndoReshard may need room in the quota for the old journals beside the current ones and the copy.
// Without that room it fails with kv.ErrQuota before it deletes anything. If other writes take the
// room meanwhile, raise the quota and call it again with force.
//
// It blocks until it is done, or until ctx ends. If it is interrupted, call it again with force.
// Errors are [ErrNoFormerJournals], [ErrJournalsChanged], [ErrInvalid] while the set has workers,
// and the errors of writing keys.
func UndoReshard(ctx context.Context, set Journals, force bool) (count int, _ error) {
	const op = "undo reshard"
	admin, err := adminOf(set)
	if err == nil {
		count, err = journal.Restore(ctx, admin, force)
	}
	return count, notDone(op, admin.Set, err)
}

// DiscardFormerJournals deletes the former copy that [Reshard] has kept, if there is one.
// The set may have workers. It blocks and fails as kv.Store.DeletePrefix does, and fails
// with [ErrInvalid] while an interrupted [UndoReshard] has left the set no other journals.
func DiscardFormerJournals(ctx context.Context, set Journals) error {
	admin, err := adminOf(set)
	if err == nil {
		err = journal.Discard(ctx, admin)
	}
	return notDone("discard former journals", admin.Set, err)
}

func adminOf(set Journals) (journal.Admin, error) {
	if set == nil {
		return journal.Admin{}, fmt.Errorf("%w: the set is nil", ErrInvalid)
	}
	admin := set.JournalAdmin()
	return admin, checkName(admin.Set)
}
