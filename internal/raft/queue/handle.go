package queue

import (
	"context"
	"math/rand/v2"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/replica"
)

// LeaseFunc returns the current lease in a session: a context that ends before others can hold the
// owner's slots (S11). It blocks until there is a lease, or until ctx or the session ends. The
// error is ErrSessionEnded if the session has ended or is being ended.
type LeaseFunc func(ctx context.Context, session replica.Session) (lease context.Context, err error)

// SessionLease is the LeaseFunc of owners that rely on their slots for as long as the session's
// context lasts.
func SessionLease(_ context.Context, session replica.Session) (context.Context, error) {
	return session.Context, context.Cause(session.Context)
}

// NewHandle returns a Manager for one of several handles that use the same session, on this node or
// on others. The names that it generates differ from the other handles' names. node is the node's
// own Manager, which finishes the commands that outlast the handle.
func NewHandle(r replica.Replica, name string, node *Manager, lease LeaseFunc) *Manager {
	m := NewSharing(r, name, node.watches)
	m.node, m.lease = node, lease
	if !mutation.Bug(mutation.HandlesShareNames) {
		// Random, because handles know nothing of each other.
		m.firstNumber = 1<<62 | rand.Uint64N(1<<62)
	}
	return m
}

// DefaultMember returns the member name that stands for the owner. It differs between handles.
func (m *Manager) DefaultMember() string { return MemberName(m.name, m.firstNumber) }

type remoteHolderKey struct{}

// ForRemoteHolder returns a context for taking slots whose holder is another process, which keeps
// its own deadline (S11). The contexts of those slots need no lease: they last until this node
// learns of the session's end.
func ForRemoteHolder(ctx context.Context) context.Context {
	return context.WithValue(ctx, remoteHolderKey{}, true)
}

func isForRemoteHolder(ctx context.Context) bool { return ctx.Value(remoteHolderKey{}) != nil }

// Lease returns the lease of the slots that are taken with ctx. It is a [LeaseFunc].
func (m *Manager) Lease(ctx context.Context, session replica.Session) (context.Context, error) {
	if isForRemoteHolder(ctx) {
		return SessionLease(ctx, session)
	}
	return m.lease(ctx, session)
}

// isPrivate reports whether a request is for a slot that only this handle can give up. The session
// may outlast both the handle and the node's membership, so the commands of such a slot must
// outlast them too.
func (m *Manager) isPrivate(ctx context.Context, r *Request) bool {
	unnamed := r.Member == "" || r.Member == m.DefaultMember()
	return m.node != nil && (r.Private || unnamed && !isForRemoteHolder(ctx))
}
