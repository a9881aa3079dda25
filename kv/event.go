package kv

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Event is a name that nodes can fire and wait for. Events, keys, locks and groups have separate
// namespaces.
type Event struct {
	store *Store
	name  string
}

// Event returns the event with this name. It need not have been fired before.
func (s *Store) Event(name string) *Event { return &Event{s, name} }

// Name returns the name of the event.
func (e *Event) Name() string { return e.name }

// Fire fires the event and returns its new revision, which is higher than all earlier revisions. The
// only condition that Fire accepts is IfRevision, with the revision at which the event was last
// fired; [Condition.Of] may name only the event. All conditions must hold. It blocks and fails as
// [Store.Set] does.
func (e *Event) Fire(ctx context.Context, conditions ...Condition) (Revision, error) {
	const op = "fire"
	fire := &statepb.Fire{Name: e.name}
	for _, c := range conditions {
		if c.encoded == nil || c.encoded.Test != statepb.Condition_KEY_AT || c.encoded.Revision == 0 {
			return 0, notDone(op, e.name, fmt.Errorf("%w: events take only IfRevision, with a revision above 0", ErrInvalid))
		}
		if name := c.encoded.Name; name != "" && name != e.name {
			return 0, notDone(op, e.name, fmt.Errorf("%w: events take no condition on a key, such as %s", ErrInvalid, c))
		}
		fire.IfRevision = c.encoded.Revision
	}

	for _, c := range conditions {
		if c.encoded.Revision != fire.IfRevision {
			return 0, e.contradiction(ctx, Revision(c.encoded.Revision), Revision(fire.IfRevision))
		}
	}

	r, err := e.store.replica.Propose(ctx, &statepb.Command{Op: &statepb.Command_Fire{Fire: fire}})
	if err != nil {
		return 0, outcome.With(op, e.name, err, outcome.Unknown)
	}
	switch r.Code {
	case statepb.Result_OK:
		return Revision(r.Revision), nil
	case statepb.Result_CONDITION_FAILED:
		return 0, e.conflict(Revision(fire.IfRevision), Revision(r.Actual))
	}
	return 0, replica.Refused(op, e.name, r)
}

// contradiction returns the error of a Fire whose conditions ask for two different revisions. It
// reads the event, so that the error can name a condition that does not hold.
func (e *Event) contradiction(ctx context.Context, wanted, other Revision) error {
	actual, err := e.Revision(ctx)
	if err != nil {
		return err
	}

	if wanted == actual {
		wanted = other
	}
	return e.conflict(wanted, actual)
}

// conflict returns the error of a Fire whose condition does not hold.
func (e *Event) conflict(wanted, actual Revision) error {
	return notDone("fire", e.name, &ConflictError{Key: e.name, Wanted: IfRevision(wanted).Of(e.name), Actual: actual})
}

// Revision returns the revision at which the event was last fired, 0 if it never was or if the cluster
// has forgotten that. It blocks as [Store.Get] does.
func (e *Event) Revision(ctx context.Context) (fired Revision, err error) {
	const op = "read event"
	if err := e.store.barrier(ctx, op, e.name); err != nil {
		return 0, err
	}
	err = replica.Read(ctx, e.store.replica, func(m *state.Machine) { fired = Revision(m.Event(e.name)) })
	return fired, outcome.With(op, e.name, err, outcome.NotDone)
}

// Wait waits until the event is fired after the given revision, and returns the revision at which it
// was last fired. It returns at once if that has already happened. If you pass the result of the
// previous call, you miss nothing, although several fires may appear as one. Wait also returns when
// ctx or the node ends.
func (e *Event) Wait(ctx context.Context, after Revision) (Revision, error) {
	return e.store.await(ctx, "wait for event", e.name, after, func(m *state.Machine, _ bool) (Revision, bool) {
		fired := Revision(m.Event(e.name))
		return fired, fired > after
	})
}

// WaitChange waits until the key, lock, group or event with this name has changed since the given
// revision. It returns the revision of the last change, or 0 if the cluster has forgotten it. It
// returns at once if nothing with this name is at the given revision. If the revision is 0, it waits
// for the next change. It may return without a change, but never misses a change.
//
// It blocks as Get does at first, and then until the change or until ctx or the node ends.
func (s *Store) WaitChange(ctx context.Context, name string, at Revision) (Revision, error) {
	return s.await(ctx, "wait for change", name, at, func(m *state.Machine, changed bool) (Revision, bool) {
		return Revision(m.LastChange(name)), changed || at != 0 && !m.At(name, uint64(at))
	})
}

// await calls done with the local state, and again after each change of anything with this name, until it
// returns true. changed is false in the first call. since is a revision that the caller has seen.
func (s *Store) await(ctx context.Context, op, name string, since Revision, done func(m *state.Machine, changed bool) (Revision, bool)) (Revision, error) {
	wake := make(chan uint64, 1)
	defer s.replica.Listen(name, func() {
		select {
		case wake <- 0:
		default:
		}
	})()
	err := s.barrierSince(ctx, op, name, since)
	select {
	case <-wake: // the first call of done already sees that change
	default:
	}
	for changed := false; err == nil; changed = true {
		var revision Revision
		var ok bool
		err = replica.Follow(ctx, s.replica, wake, func() error {
			return s.replica.View(func(m *state.Machine) { revision, ok = done(m, changed) })
		})
		if err == nil && ok {
			return revision, nil
		}
		if err == nil {
			_, err = replica.Wait(ctx, s.replica, wake)
		}
	}
	return 0, outcome.With(op, name, err, outcome.NotDone)
}
