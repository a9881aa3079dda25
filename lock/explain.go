package lock

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Contender is a holder of a lock or a waiter.
type Contender struct {
	Name string // the name of the node or client, or the name given to [As]
	// Node is the node's name, "" if its session has ended. Client is the ID of the remote client
	// that the node acts for, "" for the node itself.
	Node, Client string
	Token        uint64 // fencing token
	Data         []byte // see [Data]; owned by the caller
	// Age is the time since the contender joined the queue, which includes its wait. Held is the time
	// since it got the lock. Held is 0 for a waiter, and if this node has not seen the grant, as
	// after a restart. Both are as of the last change in the cluster.
	Age, Held time.Duration
	Revoked   bool   // the holder was asked to release the lock, and has not done so yet
	Position  int    // among holders and waiters; 0 is the first holder
	Session   uint64 // the ID of the session that the contender belongs to
	Self      bool   // the contender belongs to the session of the caller's node or client
	// TTL is the TTL of the contender's session, which may be stretched beyond the configured TTL.
	// If the contender falls silent, a takeover waits that long. The wait restarts when the Raft
	// leader changes.
	TTL time.Duration
}

// String describes the contender in one line, with the beginning of its data, and its TTL if
// that is longer than the default.
func (c Contender) String() string { return queue.Info(c).String() }

func (c *Contender) owner() string {
	if c.Client != "" {
		return fmt.Sprintf("client %q of %s", c.Client, c.Node)
	}
	return c.Name
}

// Explanation lists the holders of a lock and its waiters, in order.
type Explanation struct {
	// Holders hold the lock, and Waiters wait for it.
	Holders, Waiters []Contender
	Revision         uint64 // the cluster's revision at that moment
	Name             string // the name of the lock
	// Limit is how many callers may hold the lock at that moment. For a free lock it is the caller's
	// limit.
	Limit int
}

// String returns a line about the lock, and a line about each holder and waiter.
func (e Explanation) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "lock %q: %d of %d hold it, %d wait (revision %d)\n",
		e.Name, len(e.Holders), e.Limit, len(e.Waiters), e.Revision)

	for _, c := range e.Holders {
		fmt.Fprintf(&b, "%3d. holds: %s\n", c.Position+1, c)
	}
	for _, c := range e.Waiters {
		fmt.Fprintf(&b, "%3d. waits: %s\n", c.Position+1, c)
	}
	return b.String()
}

// Owners returns the holders of the lock in order, none if it is free. It blocks until a majority
// has confirmed them, or until ctx or the node ends. Unlike Explain it writes nothing to the log, so
// the ages are as of the last change in the cluster.
func (l *Lock) Owners(ctx context.Context) ([]Contender, error) {
	e, err := l.read(ctx, "list owners", holders, l.queues.Replica().Barrier)
	return e.Holders, err
}

// Waiters returns the callers that wait for the lock, in order. It blocks as Owners does.
func (l *Lock) Waiters(ctx context.Context) ([]Contender, error) {
	e, err := l.read(ctx, "list waiters", waiters, l.queues.Replica().Barrier)
	return e.Waiters, err
}

// Explain returns the holders of the lock and the waiters. It blocks until a majority has confirmed
// them, or until ctx or the node ends.
func (l *Lock) Explain(ctx context.Context) (Explanation, error) {
	return l.read(ctx, "explain", holders|waiters, l.updateTime)
}

// updateTime commits a command that changes nothing, to bring the agreed time and thus the ages up
// to date. The command names the token 0, which no slot has.
func (l *Lock) updateTime(ctx context.Context) error {
	_, err := l.queues.Replica().Propose(ctx, &statepb.Command{Op: &statepb.Command_UpdateSlot{
		UpdateSlot: &statepb.UpdateSlot{Queue: l.queue()},
	}})
	return err
}

// parts selects the lists of an Explanation.
type parts uint8

const (
	holders parts = 1 << iota
	waiters
)

// read calls catchUp, and then returns the lock from this node's copy of the state.
func (l *Lock) read(ctx context.Context, op string, wanted parts, catchUp func(context.Context) error) (Explanation, error) {
	var e Explanation
	err := catchUp(ctx)
	if err == nil {
		err = l.queues.Replica().View(func(m *state.Machine) { e = l.explanation(m, wanted) })
	}

	if err != nil {
		failure := outcome.With(op, l.name, err, outcome.NotDone).(*outcome.Error)
		failure.Outcome = outcome.NotDone // even if updateTime's command is committed, it changes nothing
		return e, failure
	}
	return e, nil
}

func (l *Lock) explanation(m *state.Machine, wanted parts) Explanation {
	e := Explanation{Name: l.name, Limit: int(l.limit), Revision: m.Revision()}
	q, _ := m.Queue(statepb.QueueName_LOCK, l.name)
	if len(q.Slots) > 0 {
		e.Limit = int(q.Limit())
	}

	describe := func(from, to int) (list []Contender) {
		for i := from; i < to; i++ {
			list = append(list, Contender(l.queues.Describe(m, q.Slots[i], i)))
		}
		return list
	}
	if wanted&holders != 0 {
		e.Holders = describe(0, q.Holding())
	}
	if wanted&waiters != 0 {
		e.Waiters = describe(q.Holding(), len(q.Slots))
	}
	return e
}
