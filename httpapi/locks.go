package httpapi

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
)

// enter takes a slot and waits until it holds.
func (q *queueRequest) enter(w http.ResponseWriter, r *http.Request) error {
	// For groups, limit and try are deprecated.
	p := parse(r, "name", "timeout", "attempt", "instead", "limit", "try")
	name, timeout := cmp.Or(p.text("name"), q.by.name()), p.duration("timeout")
	request := queue.Request{
		Kind:       q.name.Kind,
		Queue:      q.name.Name,
		Member:     queue.MemberName(name, p.number("attempt")),
		Limit:      min(p.number("limit"), math.MaxInt32),
		OnlyIfHeld: p.flag("try"),
	}

	if request.Kind == statepb.QueueName_LOCK {
		request.Limit = max(request.Limit, 1)
	} else if timeout == 0 {
		timeout = httpwire.ClusterTimeout // joining does not wait for others
	}

	var err error
	if request.Data, err = q.readValue(&q.waitingBodies, w, r, p); err != nil {
		return err
	}

	release, err := q.waits.takeFor(r, "waits for locks")
	if err != nil {
		return err
	}
	defer release()

	ctx, cancel := waitContext(w, r, timeout)
	defer cancel()

	// After a TTL the client has lost its session, or renews it through another agent. Then it would
	// not learn that it holds the lock. A shorter outage does not cost it its position.
	ctx, stop := q.monitor.untilStale(ctx, q.requesterTTL())
	defer stop()
	ctx, stopChecks := q.whileWritesCommit(ctx, r, request.Member)
	defer stopChecks()

	err = q.leaveAttempts(ctx, name, p.text("instead"))
	var slot Slot
	var revision kv.Revision
	if err == nil {
		slot, revision, err = q.take(ctx, request)
	}

	rc := http.NewResponseController(w)
	rc.SetWriteDeadline(time.Now().Add(q.writeTimeout))
	if err != nil {
		return waitError(ctx, err)
	}
	if r.Context().Err() != nil { // the client is gone
		q.abandon(slot)
		return nil
	}

	w.Header().Set(httpwire.TokenHeader, strconv.FormatUint(slot.Token, 10))
	w.Header().Set(httpwire.PositionHeader, strconv.Itoa(slot.Position))
	w.Header().Set(httpwire.SessionHeader, strconv.FormatUint(slot.Session, 10))
	replyRevision(w, revision, nil)
	// Once the reply is sent the client may rely on it, and close the connection.
	if err := rc.Flush(); err != nil && !errors.Is(err, http.ErrNotSupported) {
		q.abandon(slot)
	}
	return nil
}

// requesterTTL returns the TTL of the session in which the requester takes slots.
func (q *queueRequest) requesterTTL() time.Duration {
	ttl := q.sessionTTL
	if q.by.id == "" {
		return ttl
	}

	_ = q.View(func(m *state.Machine) { // without a state, the default applies
		if s, ok := m.ClientSession(q.by.id); ok {
			ttl = time.Duration(s.TTL) * time.Millisecond
		}
	})
	return ttl
}

// take takes a slot in the requester's session. If it holds the slot already, it gets that one.
func (q *queueRequest) take(ctx context.Context, request queue.Request) (Slot, kv.Revision, error) {
	s, done, err := q.useSession(ctx, q.by)
	if err != nil {
		return Slot{}, 0, err
	}
	defer done()

	taken, err := s.slots.Enter(ctx, request)
	if errors.Is(err, queue.ErrTaken) {
		own, revision, readErr := q.readOwn(ctx)
		if readErr != nil {
			return Slot{}, 0, readErr
		}

		i := slices.IndexFunc(own, func(s ownSlot) bool { return s.member == request.Member })
		if i >= 0 && own[i].limit != request.Limit {
			return Slot{}, 0, notDone(&queue.LimitError{Wanted: request.Limit, Actual: own[i].limit})
		}
		if i >= 0 && own[i].Holds && !own[i].Revoked {
			return own[i].Slot, revision, nil
		}
		if i >= 0 {
			return Slot{}, 0, err
		}
		// It was released through another node, and this node has applied that only now.
		taken, err = s.slots.Enter(ctx, request)
	}

	if held, ok := errors.AsType[*queue.HeldError](err); ok {
		return Slot{}, 0, q.heldError(held.Holder)
	}
	if err != nil {
		return Slot{}, 0, err
	}

	slot := Slot{Token: taken.Token(), Session: taken.Session()}
	slot.Position, _ = taken.Position()
	if q.by.session != 0 && slot.Session != q.by.session {
		q.abandon(slot)
		return Slot{}, 0, notDone(kith.ErrSessionEnded)
	}

	// The client holds the slot, even if this node's state cannot be read any more.
	revision := kv.Revision(slot.Token)
	_ = q.View(func(m *state.Machine) { revision = kv.Revision(m.LastChange(q.name.Name)) })
	return slot, revision, nil
}

func (q *queueRequest) heldError(holder *state.Slot) error {
	e := &HeldError{Lock: q.name.Name}
	if err := q.View(func(m *state.Machine) { e.Holder, _ = newSlot(m, holder) }); err != nil {
		return err
	}
	e.Holder.Holds = true
	return notDone(e)
}

// abandon gives up a slot that the client does not know of.
func (q *queueRequest) abandon(s Slot) {
	ctx, cancel := context.WithTimeout(q.Context(), httpwire.ClusterTimeout)
	defer cancel()
	if _, err := remote.Leave(ctx, q.Replica, q.name, s.Session, s.Token); err != nil {
		q.log.Debug("giving up a slot failed; it lasts for its session's TTL", "queue", q.name.Name, "token", s.Token, "error", err)
	}
}

// leaveOwn gives up the requester's slots that match. The error is lock.ErrLost if there is none.
func (q *queueRequest) leaveOwn(ctx context.Context, match func(ownSlot) bool) (kv.Revision, error) {
	own, _, err := q.readOwn(ctx)
	if err != nil {
		return 0, err
	}

	var revision uint64
	for _, s := range own {
		if !match(s) {
			continue
		}

		left, err := remote.Leave(ctx, q.Replica, q.name, s.Session, s.Token)
		switch {
		case err == nil:
			revision = left
		case errors.Is(err, lock.ErrLost): // since it was read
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

// leaveAttempts gives up the slots of earlier attempts whose replies the client did not get. The
// parameter instead has their numbers.
func (q *queueRequest) leaveAttempts(ctx context.Context, name, instead string) error {
	if instead == "" {
		return nil
	}

	members := make(map[string]bool)
	for text := range strings.SplitSeq(instead, ",") {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return invalid("instead is %q: want numbers of attempts, separated by commas", instead)
		}
		members[queue.MemberName(name, n)] = true
	}

	_, err := q.leaveOwn(ctx, func(s ownSlot) bool { return members[s.member] })
	if errors.Is(err, lock.ErrLost) {
		return nil
	}
	return err
}

// leave gives up the requester's slot, or revokes any.
func (q *queueRequest) leave(w http.ResponseWriter, r *http.Request) error {
	p := parse(r, "name", "attempt", "token", "break", "timeout")
	name, attempt, token, revoke := p.text("name"), p.number("attempt"), p.number("token"), p.flag("break")
	if revoke && token == 0 {
		p.fail("break requires the token of the slot")
	}
	if name == "" && (attempt > 0 || q.name.Kind == statepb.QueueName_GROUP && token == 0) {
		name = q.by.name()
	}

	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	var revision uint64
	switch {
	case revoke:
		revision, err = remote.Revoke(ctx, q.Replica, q.name, token)
	case token != 0 && q.by.session != 0:
		revision, err = remote.Leave(ctx, q.Replica, q.name, q.by.session, token)
	default:
		var left kv.Revision
		left, err = q.leaveOwn(ctx, func(s ownSlot) bool {
			return (token == 0 || s.Token == token) && (name == "" || s.Name == name) && (attempt == 0 || s.member == queue.MemberName(name, attempt))
		})
		revision = uint64(left)
	}
	return replyRevision(w, kv.Revision(revision), err)
}

// update replaces the data of the requester's slot.
func (q *queueRequest) update(w http.ResponseWriter, r *http.Request) error {
	p := parse(r, "name", "token", "timeout")
	name, token := p.text("name"), p.number("token")
	if name == "" && token == 0 {
		name = q.by.name()
	}

	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	data, err := q.readValue(&q.bodies, w, r, p)
	if err != nil {
		return err
	}

	own, _, err := q.readOwn(ctx)
	if err != nil {
		return err
	}

	i := slices.IndexFunc(own, func(s ownSlot) bool {
		return (token == 0 || s.Token == token) && (name == "" || s.Name == name)
	})
	if i < 0 {
		return notDone(lock.ErrLost)
	}

	revision, err := remote.Update(ctx, q.Replica, q.name, own[i].Token, data)
	return replyRevision(w, kv.Revision(revision), err)
}
