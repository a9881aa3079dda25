package kith

import (
	"context"
	"fmt"
	"time"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
)

// Client acts in the cluster for a program that is not a node, as the HTTP API does for its callers.
// Use it to offer keys, locks and groups over a protocol of your own. [Node.Client] returns one. It
// is safe for concurrent use.
//
// The program's locks, group members and ephemeral keys belong to its session, which the cluster
// finds by the client's ID. Any node can use and renew that session, so the program may move
// between nodes. A Client is one handle to the session. Different handles, on one node or many,
// count as separate holders, members and workers, unless they pass the same name to [lock.As] or
// [group.Name].
//
// Nodes do not renew the session automatically: call [Client.Renew] on any handle. A handle also
// renews the session once, when it gets its first lock, member or worker. The contexts of locks,
// members and workers end before the session can time out, with [ErrSessionEnded] as the cause.
// They also end if this node is cut off, even if the program keeps the session alive through
// another node. In that case the locks and group positions stay in the cluster until they are
// released.
//
// After a move to another node, call [Client.Close] on the old handle. Do not call Release through
// the old handle: that would release a named lock for all handles, and the other handles would keep
// working until their nodes learn of the release, or until their deadlines. If a call of Acquire or
// Lead is still running on the old handle, that call keeps its lock or position until the call's
// context ends.
//
// A program in another process must stop using what it holds by a deadline, which it has to compute
// itself. Take the moment at which the program sent the last successful renewal. Add 99 % of the
// TTL, and subtract how long the program needs to stop.
type Client struct {
	id      string
	ttl     time.Duration
	replica remote.Replica
	remote  *remote.Handle
	keys    *kv.Store
	shards  *shardManager
}

// Client returns the client with this ID. It does not block; call [Client.Close] when you no longer
// need the client. The first call that needs a session opens one that lasts ttl after each renewal.
// If ttl is 0, the client uses only a session that is already open. If id is empty, the client has
// no session.
func (n *Node) Client(id string, ttl time.Duration) *Client {
	return n.newClient(n.raft, id, max(ttl, 0))
}

// ClientInSession is like [Node.Client], but binds the client to one session. Pass a session ID
// from [Client.Renew]. Such a client never opens a session. Once that session has ended, every call
// that would change something fails with [ErrSessionEnded] and the outcome [NotDone]. Reads still
// work.
//
// For keys and for the client's own locks and members, the session is checked atomically with the
// change. The check is not atomic for three kinds of changes: the named events of [Node.Event],
// revocations, and transactions with the maximum number of operations (see [Limits]). For these,
// the session is checked first, and might end before the change is committed.
func (n *Node) ClientInSession(id string, session uint64) *Client {
	return n.newClient(remote.Bind(n.raft, id, session), id, 0)
}

func (n *Node) newClient(r remote.Replica, id string, ttl time.Duration) *Client {
	c := &Client{id: id, ttl: ttl, replica: r, remote: remote.NewHandle(r, id, ttl, n.handles), shards: n.shards}
	c.keys = n.newStore(c.remote.Queues().Replica())
	return c
}

// ID returns the client's ID.
func (c *Client) ID() string { return c.id }

// String describes the client for logs.
func (c *Client) String() string { return fmt.Sprintf("client %q", c.id) }

// KV returns the cluster's keys. Ephemeral keys belong to the client's session.
func (c *Client) KV() *kv.Store { return c.keys }

// Lock is [Node.Lock] for the client: holders belong to its session. With [lock.As] the client can
// acquire a lock again through another node.
func (c *Client) Lock(name string, options ...lock.Option) *lock.Lock {
	return lock.NewLock(c.remote.Queues(), name, options...)
}

// Group is [Node.Group] for the client: members belong to its session, and have no PID. With
// [group.Name] the client can continue as the same member through another node.
func (c *Client) Group(name string, options ...group.Option) *group.Group {
	return group.NewGroup(c.remote.Queues(), 0, queue.Preemption{}, name, options...)
}

// Context ends with Close, or with the node.
func (c *Client) Context() context.Context { return c.remote.Queues().Replica().Context() }

// Close ends the contexts of this handle's locks, members and shards, and waits for the handle's
// background work. If the cluster does not answer, it waits at most half a second. The session and
// everything that belongs to it stay in the cluster; see [Client.End].
func (c *Client) Close() { c.remote.Close() }

// Session returns the ID and the TTL of the client's session, or [ErrSessionEnded] if the client
// has no session. It never opens a session. If this node's copy of the state has no session of the
// client, Session asks the cluster, and blocks as [kv.Store.Get] does.
func (c *Client) Session(ctx context.Context) (id uint64, ttl time.Duration, err error) {
	const op = "find session"
	if c.id == "" {
		return 0, 0, outcome.With(op, c.id, ErrSessionEnded, NotDone)
	}

	s, err := remote.Open(ctx, c.replica, c.id, 0)
	if err != nil {
		return 0, 0, outcome.With(op, c.id, err, NotDone)
	}
	return s.ID, s.TTL, nil
}

// Renew renews the session, and opens one if necessary. The TTL restarts at some moment during the
// call. Renew returns the session's ID and TTL. If the ID has changed, the client has lost all that
// it held. Renew blocks until a majority has confirmed the renewal, or until ctx or the node ends.
func (c *Client) Renew(ctx context.Context) (id uint64, ttl time.Duration, err error) {
	s, err := remote.RenewSession(ctx, c.replica, c.id, c.ttl)
	if err != nil {
		return 0, 0, outcome.With("renew session", c.id, err, Unknown)
	}
	return s.ID, s.TTL, nil
}

// End ends the contexts of all handles of the session, and then ends the session, which releases
// everything that belongs to it. End blocks until the change is committed, or until ctx or the node
// ends. The error is [ErrSessionEnded] if there is no session.
//
// Before the session ends, its open handles must confirm that they have stopped. This applies only
// to handles that have ever held a lock, a group position or a shard. A handle cannot confirm while
// its node is cut off, or after its node has ended without Leave or Retire. End then waits until
// the session times out. If ctx ends during that wait, the session still times out, because it can
// no longer be renewed.
func (c *Client) End(ctx context.Context) error {
	const op = "end session"
	if c.id == "" {
		return outcome.With(op, c.id, ErrSessionEnded, NotDone)
	}
	return outcome.With(op, c.id, c.remote.End(ctx), Unknown)
}

// ClientSession is the session of a [Client], or of a caller of the HTTP API.
type ClientSession struct {
	// ID is the revision at which the session was opened.
	ID uint64
	// Client is the client's ID.
	Client string
	// TTL is how long the session lasts without a renewal.
	TTL time.Duration
}

// ClientSessions returns the sessions of all clients in the cluster, oldest first. It blocks as
// [kv.Store.Get] does.
func (c *Client) ClientSessions(ctx context.Context) ([]ClientSession, error) {
	var all []ClientSession
	sessions, err := remote.ClientSessions(ctx, c.replica)
	for _, s := range sessions {
		all = append(all, ClientSession(s))
	}
	return all, outcome.With("list sessions", "", err, NotDone)
}
