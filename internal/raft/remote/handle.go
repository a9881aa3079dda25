package remote

import (
	"context"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/leasectx"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/replica"
)

// closePatience is how long Close waits for the cluster to record that the handle is closed.
const closePatience = 500 * time.Millisecond

// Handle is a Client whose slots are held in this process. The context of a slot ends before
// another slot can take its position (S11). Each handle of a client has its own slots, unless the
// caller gives them the same name. Its methods are safe for concurrent use.
type Handle struct {
	*Client
	all *Handles

	mu    sync.Mutex // guards the field below
	lease *lease     // the latest one, nil before the first
}

// NewHandle is like NewSharingClient, but returns a Handle. The argument all tracks the node's
// handles.
func NewHandle(r Replica, id string, ttl time.Duration, all *Handles) *Handle {
	h := &Handle{Client: newClient(r, id, ttl), all: all}
	h.slots = queue.NewHandle(h.replica, id, all.node, h.awaitLease)
	return h
}

// Close ends the contexts of the handle's slots, and waits until no call of h runs any more. The
// session and its slots stay.
func (h *Handle) Close() {
	h.replica.close()
	l := h.endLease(outcome.ErrClosed)
	h.slots.Close()

	if l != nil {
		select {
		case <-l.ended:
		case <-time.After(closePatience): // the node keeps trying in the background
		}
	}
}

// End is like EndSession, but first ends the contexts of this handle. It also waits for handles
// that take their first slot during the call.
func (h *Handle) End(ctx context.Context) error {
	h.endLease(outcome.ErrSessionEnded)

	r := h.replica.Replica
	s, err := currentSession(ctx, r, h.replica.id)
	if err != nil {
		return err
	}
	return endAfterHandles(ctx, r, s)
}

// endLease ends the latest lease and returns it, or nil if there is none.
func (h *Handle) endLease(cause error) *lease {
	h.mu.Lock()
	l := h.lease
	h.mu.Unlock()

	if l != nil {
		l.cancel(cause)
	}
	return l
}

// awaitLease is the queue.LeaseFunc of the handle.
func (h *Handle) awaitLease(ctx context.Context, session replica.Session) (context.Context, error) {
	for {
		l, err := h.currentLease(session)
		if err != nil {
			return nil, err
		}

		select {
		case <-l.ready:
		case <-l.ctx.Done():
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}

		if err := l.check(); err != errLapsed {
			return leasectx.New(l.ctx, l.expire), err
		}
	}
}

// currentLease returns the handle's lease in a session. It begins a new lease if the latest one has
// ended.
func (h *Handle) currentLease(session replica.Session) (*lease, error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	s, err := h.replica.find(session)
	if err != nil {
		return nil, err
	}

	again := h.lease != nil && h.lease.session == s
	if again && h.lease.ctx.Err() == nil {
		return h.lease, nil
	}

	l := newLease(session.Context, h.replica.Replica, h.all.node, s)
	// Only the first lease in a session renews it. Otherwise a loop of attempts would keep the
	// session of a dead client alive.
	if !h.all.start(h, l, !again) {
		l.cancel(outcome.ErrClosed)
		return nil, outcome.ErrClosed
	}
	h.lease = l
	return l, nil
}
