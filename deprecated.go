//lint:file-ignore SA1019 This file implements the deprecated names.

package kith

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/membership"
)

// ErrWhoAmI is the former name of [ErrNoMatchingPeer].
//
// Deprecated: Use ErrNoMatchingPeer.
var ErrWhoAmI = ErrNoMatchingPeer

// checkFounders returns an error if Founders contradicts another field.
func (c Config) checkFounders() error {
	founders, voters := slices.Sorted(slices.Values(c.Founders)), slices.Sorted(slices.Values(c.BootstrapVoters))
	switch {
	case len(founders) == 0:
	case len(voters) > 0 && !slices.Equal(founders, voters):
		return fmt.Errorf("%q differs from BootstrapVoters %q: set only BootstrapVoters", c.Founders, c.BootstrapVoters)
	case c.NoBootstrap:
		return errors.New("must not be set if NoBootstrap is")
	}
	return nil
}

// resolveDeprecated copies the deprecated fields of c to the fields that replace them.
func (c *Config) resolveDeprecated() {
	if len(c.BootstrapVoters) == 0 {
		c.BootstrapVoters = slices.Clone(c.Founders)
	}
	c.NoCrashDetection = c.NoCrashDetection || c.IgnoreRefusals
}

// AgreementStatus is the former name of [ConsensusStatus].
//
// Deprecated: Use ConsensusStatus.
type AgreementStatus = ConsensusStatus

// AgreementMember is the former name of [ConsensusMember].
//
// Deprecated: Use ConsensusMember.
type AgreementMember = ConsensusMember

func newAgreementStatus(raft *kithtype.ConsensusStatus) *AgreementStatus {
	s := newConsensusStatus(raft)
	if s.State == "bootstrapping" {
		s.State = "founding"
	}
	return s
}

// Broadcast sends a small message to all nodes that are alive, including this node. It does not
// block. Each message arrives at most once, and messages can arrive in any order. Errors are
// membership.ErrTooLarge, membership.ErrReserved, [ErrClosed] and [ErrNoMessages].
//
// Deprecated: Use [Node.Publish], or [Node.Event] if no node may miss it.
func (n *Node) Broadcast(name string, payload []byte) error {
	return n.broadcasts.Broadcast(n.messages.Messenger, name, payload)
}

// Broadcasts streams the broadcasts with this name that arrive during the iteration. The stream
// ends when ctx ends. It can also end with an error: membership.ErrLagged if the reader is more
// than 256 broadcasts behind, or [ErrClosed].
//
// Deprecated: Use [Node.Subscribe].
func (n *Node) Broadcasts(ctx context.Context, name string) iter.Seq2[membership.Broadcast, error] {
	return n.broadcasts.Broadcasts(ctx, name)
}

// Query asks all nodes that are alive, including this node, and streams their answers. The stream
// ends without an error when all of them have answered or declined, or when ctx ends. If ctx has no
// deadline, the stream ends after five seconds at the latest. If the query cannot be sent, the last
// element is one of the errors of [Node.Broadcast].
//
// Deprecated: Use [Node.RequestAll].
func (n *Node) Query(ctx context.Context, name string, payload []byte) iter.Seq2[membership.Response, error] {
	return n.broadcasts.Query(ctx, n.messages.Messenger, name, payload)
}

// HandleQuery makes fn the handler for queries with this name; a nil fn removes the handler. At
// most 16 queries run at once.
//
// Deprecated: Use [Node.Handle].
func (n *Node) HandleQuery(name string, fn membership.QueryHandler) {
	n.broadcasts.HandleQuery(name, fn)
}

// QueueKind distinguishes locks from groups, which can have the same name.
//
// Deprecated: Use [Client.Lock] and [Client.Group].
type QueueKind uint8

// The kinds of queues.
//
// Deprecated: Use [Client.Lock] and [Client.Group].
const (
	LockQueue QueueKind = iota
	GroupQueue
)

// QueueName names a lock or a group.
//
// Deprecated: Use [Client.Lock] and [Client.Group].
type QueueName struct {
	// Kind is LockQueue or GroupQueue.
	Kind QueueKind
	// Name is the name of the lock or group.
	Name string
}

func (n QueueName) encode() *statepb.QueueName {
	if n.Kind == GroupQueue {
		return &statepb.QueueName{Kind: statepb.QueueName_GROUP, Name: n.Name}
	}
	return &statepb.QueueName{Kind: statepb.QueueName_LOCK, Name: n.Name}
}

// Queue is a lock or a group at one moment.
//
// Deprecated: Use lock.Explanation or group.Explanation.
type Queue struct {
	QueueName
	Limit    int         // the number of holders; 0 if every slot is a holder, or if the queue is empty
	Revision kv.Revision // of the last change of anything with this name; see kv.Store.WaitChange
	// Places are the slots, in order.
	Places []QueuePlace
}

// Holds reports whether the slot at this position is a holder rather than a waiter.
func (q Queue) Holds(position int) bool { return q.Limit == 0 || position < q.Limit }

// QueuePlace is a slot in a [Queue].
//
// Deprecated: Use lock.Contender or group.MemberInfo, whose fields have the same meaning.
type QueuePlace struct {
	Member, Name string // Name is Member without the number that makes it unique
	// Node is the name of the node, and Client the ID of the client that it acts for, if any.
	Node, Client string
	// Session is the ID of the session, and Token the fencing token.
	Session, Token uint64
	// Data is shown to others.
	Data []byte
	// Age is the time since the slot was taken.
	Age time.Duration
	// Revoked reports whether the holder was asked to release the slot.
	Revoked bool
}

// Look returns a lock or a group. It blocks as [kv.Store.Get] does.
//
// Deprecated: Use the Explain of [Client.Lock] or [Client.Group].
func (c *Client) Look(ctx context.Context, name QueueName) (q Queue, err error) {
	if err = c.replica.Barrier(ctx); err == nil {
		q, _, err = c.readQueue(name)
	}
	return q, outcome.With("look", name.Name, err, NotDone)
}

// readQueue returns the queue from this node's copy of the state, and the revision of its last
// change.
func (c *Client) readQueue(name QueueName) (q Queue, changed uint64, err error) {
	err = c.replica.View(func(m *state.Machine) {
		found, _ := m.Queue(name.encode().Kind, name.Name)
		q = Queue{QueueName: name, Limit: int(found.Limit()), Revision: kv.Revision(m.LastChange(name.Name))}
		changed = found.Revision

		for _, slot := range found.Slots {
			i := queue.Describe(m, slot)
			q.Places = append(q.Places, QueuePlace{
				Member:  slot.Member,
				Name:    i.Name,
				Node:    i.Node,
				Client:  i.Client,
				Session: i.Session,
				Token:   i.Token,
				Data:    i.Data,
				Age:     i.Age,
				Revoked: i.Revoked,
			})
		}
	})
	return q, changed, err
}

// Follow returns a lock or a group as Look does, and again after each change. Slow readers may miss
// states, but not the last one. The stream ends when ctx ends, or with an error when the client
// ends.
//
// Deprecated: Use the Watch of [Client.Group], or [kv.Store.WaitChange] with the name of a lock.
func (c *Client) Follow(ctx context.Context, name QueueName) iter.Seq2[Queue, error] {
	return func(yield func(Queue, error) bool) {
		r := c.remote.Queues().Replica()
		changed, cancel := replica.SubscribeName(r, name.Name)
		defer cancel()

		err := r.Barrier(ctx)
		for last, first := uint64(0), true; err == nil; first = false {
			var q Queue
			var revision uint64
			if q, revision, err = c.readQueue(name); err != nil {
				break
			}
			if (first || revision != last) && !yield(q, nil) {
				return
			}

			last = revision
			_, err = replica.Wait(ctx, r, changed)
		}

		if ctx.Err() == nil {
			yield(Queue{}, outcome.With("watch", name.Name, err, NotDone))
		}
	}
}

// EnterRequest describes a slot for [Client.Enter].
//
// Deprecated: Use the options of packages lock and group.
type EnterRequest struct {
	// Queue is the lock or group.
	Queue  QueueName
	Member string // identifies the slot within the session, as lock.As does
	// Data is shown to others.
	Data  []byte
	Limit int  // the number of holders; in a group, 0 means all members
	Try   bool // fail with lock.ErrHeld instead of waiting
}

// Entered is the result of [Client.Enter].
//
// Deprecated: Use lock.Held or group.Member.
type Entered struct {
	// Token is the fencing token, and Session the ID of the session.
	Token, Session uint64
	Revision       kv.Revision // see Queue.Revision
	// Position is the position in the queue; 0 is the head.
	Position int
}

// Enter adds a slot to a queue. It blocks until the slot is a holder, or until ctx, the session or
// the node ends. If the wait fails, the slot is removed.
//
// Deprecated: Use the Acquire of [Client.Lock] or the Join of [Client.Group].
func (c *Client) Enter(ctx context.Context, r EnterRequest) (Entered, error) {
	const op = "enter"
	name := r.Queue.Name
	if r.Member == "" {
		return Entered{}, queue.NotDone(op, name, fmt.Errorf("%w: the member's name is empty", outcome.ErrInvalid), "")
	}

	slot, err := c.remote.Enter(ctx, queue.Request{
		Kind:       r.Queue.encode().Kind,
		Queue:      name,
		Member:     r.Member,
		Data:       r.Data,
		Limit:      uint64(max(r.Limit, 0)),
		OnlyIfHeld: r.Try,
	})
	if held, ok := errors.AsType[*queue.HeldError](err); ok {
		holder := lock.Contender(c.remote.Queues().DescribeHolder(held))
		err = queue.NotDone(op, name, &lock.HeldError{Holder: holder, Owner: holder, Limit: r.Limit}, "")
	}
	if limit, ok := errors.AsType[*queue.LimitError](err); ok {
		err = queue.NotDone(op, name, (*lock.LimitError)(limit), "")
	}
	if err != nil {
		return Entered{}, err
	}

	e := Entered{Token: slot.Token(), Session: slot.Session()}
	e.Position, _ = slot.Position()
	err = c.replica.View(func(m *state.Machine) { e.Revision = kv.Revision(m.LastChange(name)) })
	return e, outcome.AtLeast(outcome.With(op, name, err, Done), Done)
}

// Leave gives up the slot with this token, if the slot belongs to the given session. It blocks
// until the change is committed, or until ctx or the node ends.
//
// Deprecated: Use lock.Held.Release or group.Member.Leave.
func (c *Client) Leave(ctx context.Context, name QueueName, session, token uint64) (kv.Revision, error) {
	const op = "leave"
	if session == 0 || token == 0 { // the state machine would take 0 for "any"
		return 0, queue.NotDone(op, name.Name, fmt.Errorf("%w: the session or the token is 0", outcome.ErrInvalid), "")
	}

	revision, err := remote.Leave(ctx, c.replica, name.encode(), session, token)
	return kv.Revision(revision), outcome.With(op, name.Name, err, Unknown)
}

// Update replaces the data of the slot with this token. It blocks as Leave does.
//
// Deprecated: Use group.Member.Update.
func (c *Client) Update(ctx context.Context, name QueueName, token uint64, data []byte) (kv.Revision, error) {
	revision, err := remote.Update(ctx, c.replica, name.encode(), token, data)
	return kv.Revision(revision), outcome.With("update", name.Name, err, Unknown)
}

// Break asks the holder of the slot with this token to release it. It blocks as Leave does.
//
// Deprecated: Use the Revoke of [Client.Lock] or [Client.Group].
func (c *Client) Break(ctx context.Context, name QueueName, token uint64) (kv.Revision, error) {
	revision, err := remote.Revoke(ctx, c.replica, name.encode(), token)
	return kv.Revision(revision), outcome.With("revoke", name.Name, err, Unknown)
}
