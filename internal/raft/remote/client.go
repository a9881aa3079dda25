// Package remote gives programs that are not nodes, such as clients of the HTTP API, sessions
// and slots in locks and groups.
//
// A program's slots belong to its session, which the cluster finds by the client's ID. Any node can
// renew the session, so a client may move from one node to another. A program in another process
// must track for itself how long it may rely on the session (S11). For holders in this process, a
// [Handle] tracks that.
package remote

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
)

// Replica is the replicated state as a node offers it.
type Replica interface {
	replica.Replica
	// ClientSession returns the session of a client. If there is none it opens a session with this
	// TTL. It blocks as Propose does.
	ClientSession(ctx context.Context, client string, ttl time.Duration) (*consensus.Session, error)
	// Status does not block.
	Status() consensus.Status
}

// FindSession returns the session of the client. It asks the cluster only if this node's own state
// does not have it. The error is ErrSessionEnded if there is none, or if id is not 0 and the
// client's session has a different ID.
func FindSession(ctx context.Context, r Replica, client string, id uint64) (state.Session, error) {
	var found state.Session
	var ok bool
	find := func(m *state.Machine) { found, ok = m.ClientSession(client) }
	if r.View(find) != nil || !ok || id != 0 && found.ID != id {
		if err := r.Barrier(ctx); err != nil {
			return found, err
		}
		if err := r.View(find); err != nil {
			return found, err
		}
	}
	switch {
	case !ok:
		return found, sessionEnded(client)
	case id != 0 && found.ID != id:
		return found, queue.NotDone("find session", client, fmt.Errorf("%w: the client has opened another", outcome.ErrSessionEnded), "")
	}
	return found, nil
}

// Open returns the session of the client. If ttl is 0, it never opens a session, and treats a
// session that is being ended as absent. Otherwise it finishes ending such a session, and opens a
// new one.
func Open(ctx context.Context, r Replica, client string, ttl time.Duration) (*consensus.Session, error) {
	return retryAfterEnd(ctx, r, client, ttl, open)
}

// open is one attempt of Open.
func open(ctx context.Context, r Replica, client string, ttl time.Duration) (*consensus.Session, error) {
	if ttl == 0 {
		s, err := existingSession(ctx, r, client)
		if err == nil && isEnding(r, s.ID) {
			return nil, sessionEnded(client)
		}
		return s, err
	}

	for {
		s, err := r.ClientSession(ctx, client, ttl)
		if err != nil || !isEnding(r, s.ID) {
			return s, err
		}
		if err := endAfterHandles(ctx, r, s); err != nil {
			return nil, err
		}
	}
}

// existingSession returns the session of the client, even if it is being ended. It opens none.
func existingSession(ctx context.Context, r Replica, client string) (*consensus.Session, error) {
	found, err := FindSession(ctx, r, client, 0)
	if err != nil {
		return nil, err
	}

	// If the session ends just now, the cluster refuses to open another one with the TTL 0.
	s, err := r.ClientSession(ctx, client, 0)
	if err != nil && hasEnded(r, found.ID) {
		return nil, sessionEnded(client)
	}
	return s, err
}

// hasEnded reports whether a session has ended in this node's copy of the state. That copy must
// have contained the session before.
func hasEnded(r Replica, session uint64) bool {
	exists := true
	_ = r.View(func(m *state.Machine) { _, exists = m.Session(session) })
	return !exists
}

// hasSession reports whether this node's state has a session of the client.
func hasSession(r Replica, client string) (found bool) {
	_ = r.View(func(m *state.Machine) { _, found = m.ClientSession(client) })
	return found
}

// RenewSession renews the client's session. The TTL restarts at some moment during the call. If
// there is no session, it opens one with this TTL, unless ttl is 0. It blocks until a majority has
// confirmed the renewal or ctx ends.
func RenewSession(ctx context.Context, r Replica, client string, ttl time.Duration) (*consensus.Session, error) {
	return retryAfterEnd(ctx, r, client, ttl, renew)
}

// renew is one attempt of RenewSession.
func renew(ctx context.Context, r Replica, client string, ttl time.Duration) (*consensus.Session, error) {
	existed := ttl == 0 || hasSession(r, client)
	s, err := open(ctx, r, client, ttl)
	if err != nil {
		return nil, err
	}
	if err = s.Renew(ctx); !existed { // this call may have opened it
		err = outcome.AtLeast(err, outcome.Unknown)
	}
	return s, err
}

// Client takes slots in queues for one client. Methods are safe for concurrent use.
type Client struct {
	slots   *queue.Manager
	replica *clientReplica
}

// NewSharingClient returns a client with this ID, which shares watches with the other clients of r.
// Its first slot opens a session with this TTL if the client has none; with ttl 0 that is an error.
func NewSharingClient(r Replica, id string, ttl time.Duration, watches *queue.Watches) *Client {
	c := newClient(r, id, ttl)
	c.slots = queue.NewSharing(c.replica, id, watches)
	return c
}

// newClient returns a client. The caller must set its field slots.
func newClient(r Replica, id string, ttl time.Duration) *Client {
	ctx, cancel := context.WithCancelCause(r.Context())
	return &Client{replica: &clientReplica{Replica: r, id: id, ttl: ttl, ctx: ctx, cancel: cancel}}
}

// Queues returns the manager of the client's slots. Its replica uses the client's session.
func (c *Client) Queues() *queue.Manager { return c.slots }

// Close waits until no call of c runs any more. The session and its slots stay.
func (c *Client) Close() {
	c.replica.close()
	c.slots.Close()
}

// Enter takes a slot for a holder in another process, and waits until the slot is among the first
// r.Limit of its queue. If r.Limit is 0, it does not wait. If the wait fails, Enter gives up the
// slot. That continues in the background if necessary, for as long as the session lasts.
func (c *Client) Enter(ctx context.Context, r queue.Request) (*queue.Slot, error) {
	const op = "enter"
	slot, err := c.slots.Enter(queue.ForRemoteHolder(ctx), op, r)
	if err != nil {
		return nil, err
	}
	if r.Limit > 0 {
		err = slot.Await(ctx, int(r.Limit))
	}
	if err == nil {
		err = context.Cause(ctx) // a caller that left at the moment of the grant holds nothing
	}
	if err != nil {
		slot.Abandon()
		return nil, queue.NotDone(op, r.Queue, err, "")
	}
	return slot, nil
}

// clientReplica is the replica for the slots of a client, with the client's session.
type clientReplica struct {
	Replica
	id     string
	ttl    time.Duration
	ctx    context.Context // ends with the client
	cancel context.CancelCauseFunc

	mu            sync.Mutex // guards the fields below
	current       *consensus.Session
	session       replica.Session         // current, with a context that also ends with the client
	cancelSession context.CancelCauseFunc // ends that context
}

func (r *clientReplica) Context() context.Context { return r.ctx }

// close ends the client's context. It also ends the session's context before it returns. Otherwise
// a holder that sees its own context end could still release a named slot, which other handles may
// be using.
func (r *clientReplica) close() {
	r.cancel(outcome.ErrClosed)

	r.mu.Lock()
	cancelSession := r.cancelSession
	r.mu.Unlock()

	if cancelSession != nil {
		cancelSession(context.Cause(r.ctx))
	}
}

// Session implements replica.Replica.
func (r *clientReplica) Session(ctx context.Context) (replica.Session, error) {
	s, err := Open(ctx, r.Replica, r.id, r.ttl)
	if err != nil {
		return replica.Session{}, err
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	if s.Context().Err() != nil { // an ended session must not replace a newer one in r.current
		return replica.Session{ID: s.ID, Context: s.Context()}, nil
	}
	if r.current != s {
		ctx, cancel := context.WithCancelCause(s.Context())
		stop := context.AfterFunc(r.ctx, func() { cancel(context.Cause(r.ctx)) })
		context.AfterFunc(ctx, func() { stop() }) // a client may outlive many sessions
		r.current, r.session, r.cancelSession = s, replica.Session{ID: s.ID, Context: ctx}, cancel
	}
	return r.session, nil
}

// find returns the consensus session behind a result of Session, or an error if it can no longer be
// used.
func (r *clientReplica) find(session replica.Session) (*consensus.Session, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	err := cmp.Or(context.Cause(r.ctx), context.Cause(session.Context))
	if err == nil && session != r.session {
		err = outcome.ErrSessionEnded
	}
	return r.current, err
}
