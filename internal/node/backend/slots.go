package backend

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/draining"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
)

// Request describes the slot to take. [Queue.Take] sets its Kind and Queue.
type Request = queue.Request

// Preemption lets a waiting member of a group revoke a leader with a higher PID.
type Preemption = queue.Preemption

// MinPreemption is the shortest Preemption.After.
const MinPreemption = queue.MinPreemption

// LimitError means that a lock has another limit than the request, or a group another order.
type LimitError = queue.LimitError

// MemberName returns the name of a slot in the replicated state. attempt may be 0.
func MemberName(name string, attempt uint64) string { return queue.MemberName(name, attempt) }

// MatchSlot matches the slots with this token, name and attempt. A zero value matches all.
func MatchSlot(token uint64, name string, attempt uint64) Match {
	ofAttempt := MemberName(name, attempt)
	return func(t uint64, member string) bool {
		return (token == 0 || t == token) && (attempt == 0 || member == ofAttempt) && (name == "" || queue.Name(member) == name)
	}
}

// Holders creates the holders of one server. They share one watch of each queue.
type Holders struct {
	replica Replica
	watches *queue.Watches
}

// Holders returns a new set of holders, whose members follow the drain of this node.
func (s State) Holders(node *draining.Node) Holders {
	watches := queue.NewWatches(s.replica)
	watches.FollowDrain(node)
	return Holders{s.replica, watches}
}

// Holder takes slots in the session of one owner.
type Holder struct{ slots *remote.Client }

// Open returns a holder. Its first slot opens a session with this TTL, unless that is 0.
func (h Holders) Open(o Owner, ttl time.Duration) Holder {
	return Holder{remote.NewSharingClient(h.replica, o.Encode(), ttl, h.watches)}
}

// Close stops following the slots. They stay until they are given up or the session ends.
func (h Holder) Close() { h.slots.Close() }

// Take takes a slot and waits until it is granted. If the requester already holds a matching slot,
// Take returns that slot.
func (q *Queue) Take(ctx context.Context, h Holder, request Request) (client.Slot, kv.Revision, error) {
	request.Kind, request.Queue = q.name.Kind, q.name.Name
	taken, err := h.slots.Enter(ctx, request)
	if errors.Is(err, queue.ErrTaken) {
		own, revision, readErr := q.ReadOwn(ctx, func(_ uint64, member string) bool { return member == request.Member })
		if readErr != nil {
			return client.Slot{}, 0, readErr
		}

		if len(own) > 0 && own[0].limit != request.Limit {
			return client.Slot{}, 0, notDone(&queue.LimitError{Wanted: request.Limit, Actual: own[0].limit})
		}
		if len(own) > 0 && own[0].Holds && !own[0].Revoked {
			return own[0].Slot, revision, nil
		}
		if len(own) > 0 {
			return client.Slot{}, 0, err
		}
		// The slot was released through another node, and this node has applied that only now.
		taken, err = h.slots.Enter(ctx, request)
	}

	if held, ok := errors.AsType[*queue.HeldError](err); ok {
		return client.Slot{}, 0, q.heldError(held.Holder)
	}
	if limit, ok := errors.AsType[*LimitError](err); ok && request.Kind == Group {
		err = notDone(fmt.Errorf("%w: all must be ordered by PID, or none: %w", group.ErrOrder, limit))
	}
	if err != nil {
		return client.Slot{}, 0, err
	}

	slot := client.Slot{Token: taken.Token(), Session: taken.Session()}
	if token := taken.FencingToken(); token != slot.Token {
		slot.LeadToken = token
	}
	slot.Position, _ = taken.Position()
	if q.by.Session != 0 && slot.Session != q.by.Session {
		q.Abandon(slot)
		return client.Slot{}, 0, notDone(outcome.ErrSessionEnded)
	}

	// The client holds the slot, even if this node's state cannot be read any more.
	revision := kv.Revision(slot.Token)
	_ = q.replica.View(func(m *state.Machine) { revision = kv.Revision(m.LastChange(q.name.Name)) })
	return slot, revision, nil
}

func (q *Queue) heldError(holder *state.Slot) error {
	e := &client.HeldError{Lock: q.name.Name}
	err := q.replica.View(func(m *state.Machine) { e.Holder, _ = newSlot(m, queue.WithGrant(m, q.name.Name, holder)) })
	if err != nil {
		return err
	}
	e.Holder.Holds = true
	return notDone(e)
}

// Abandon gives up a slot that the client does not know of.
func (q *Queue) Abandon(s client.Slot) {
	ctx, cancel := context.WithTimeout(q.replica.Context(), httpwire.ClusterTimeout)
	defer cancel()
	if _, err := remote.Leave(ctx, q.replica, q.name, s.Session, s.Token); err != nil {
		q.log.Debug("giving up a slot failed; it lasts for its session's TTL", "queue", q.name.Name, "token", s.Token, "error", err)
	}
}

// LeaveOwn gives up the requester's slots that match. The error is lock.ErrLost if there is none.
func (q *Queue) LeaveOwn(ctx context.Context, match Match) (kv.Revision, error) {
	own, _, err := q.ReadOwn(ctx, match)
	if err != nil {
		return 0, err
	}

	var revision uint64
	for _, s := range own {
		left, err := remote.Leave(ctx, q.replica, q.name, s.Session, s.Token)
		switch {
		case err == nil:
			revision = left
		case errors.Is(err, lock.ErrLost): // lost since it was read
		case revision != 0: // another slot was given up
			return 0, outcome.AtLeast(err, outcome.Unknown)
		default:
			return 0, err
		}
	}

	if revision == 0 {
		return 0, notDone(lock.ErrLost)
	}
	return kv.Revision(revision), nil
}

// RequesterTTL returns the TTL of the session that the requester renews itself, or else ttl.
func (q *Queue) RequesterTTL(ttl time.Duration) time.Duration {
	if q.by.ID == "" {
		return ttl
	}

	_ = q.replica.View(func(m *state.Machine) { // without a state, the default applies
		if s, ok := m.ClientSession(q.by.ID); ok {
			ttl = time.Duration(s.TTL) * time.Millisecond
		}
	})
	return ttl
}

// Leave gives up a slot of a session.
func (q *Queue) Leave(ctx context.Context, session, token uint64) (kv.Revision, error) {
	revision, err := remote.Leave(ctx, q.replica, q.name, session, token)
	return kv.Revision(revision), err
}

// Revoke asks the holder of a slot to give it up.
func (q *Queue) Revoke(ctx context.Context, token uint64) (kv.Revision, error) {
	revision, err := remote.Revoke(ctx, q.replica, q.name, token)
	return kv.Revision(revision), err
}

// Update replaces the data of a slot.
func (q *Queue) Update(ctx context.Context, token uint64, data []byte) (kv.Revision, error) {
	revision, err := remote.Update(ctx, q.replica, q.name, token, data)
	return kv.Revision(revision), err
}
