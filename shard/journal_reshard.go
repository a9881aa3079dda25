package shard

import (
	"cmp"
	"context"
	"fmt"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/outcome"
)

// Journals are the journals of a set: a [*Set], or the result of client.Client.ShardJournals. Only
// kith implements it.
type Journals interface {
	// JournalAdmin is for [Reshard].
	JournalAdmin() journal.Admin
}

// Reshard converts the stored journals of a set to the count that set has. It loads each old state
// with apply, and passes it to split, which must copy each part of it to the new state of its key:
//
//	func(from *Seats, to func(key string) *Seats) {
//		for seat, customer := range *from {
//			(*to(seat))[seat] = customer
//		}
//	}
//
// A new state begins as in [OpenJournal], and can get parts of several old ones. Request IDs move,
// too. If your function has no result, wrap it in one that returns struct{}.
//
// The new journals replace the old ones in one change, and beyond one transaction need room in the
// quota beside them. After a crash or an error, the journals of one count are whole: call Reshard
// again. It does nothing if the count is right or there are no journals, and concurrent calls wait
// for each other, so every replica can call it before [Set.Run]. Workers that start during the
// conversion fail with [ErrCount].
//
// Reshard blocks until it is done, or until ctx ends. Errors are [ErrInvalid], also if workers of
// the old count run or split panics; [ErrUnreadable]; and those of writing keys.
func Reshard[State, Event, Result any](ctx context.Context, set Journals, apply func(state *State, event Event) Result, split func(from *State, to func(key string) *State)) error {
	const op = "reshard"
	if set == nil || apply == nil || split == nil {
		return notDone(op, "", fmt.Errorf("%w: the set or a function is nil", ErrInvalid))
	}

	admin := set.JournalAdmin()
	if err := cmp.Or(checkName(admin.Set), checkCount(admin.Count)); err != nil {
		return notDone(op, admin.Set, err)
	}
	return outcome.With(op, admin.Set, journal.Reshard(ctx, admin, withEncodedResult(apply), split), outcome.Unknown)
}
