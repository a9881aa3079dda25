package lock

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Lock is a lock or a semaphore that all nodes of the cluster share. kith's Node.Lock returns one. It is safe for
// concurrent use.
type Lock struct {
	queues  *queue.Manager
	name    string
	limit   uint64
	data    []byte
	invalid error // calls return it
}

// Option is an option of kith's Node.Lock.
type Option func(*Lock)

// Limit makes the lock a semaphore with up to n holders; the default is 1. Each caller has its own limit, so that a new one
// can be rolled out host by host: a caller gets the lock only while at most n hold it, including itself, and never before
// those that came before it.
func Limit(n int) Option {
	return func(l *Lock) {
		l.limit = uint64(n)
		if n < 1 || int64(n) > math.MaxInt32 {
			l.invalid = fmt.Errorf("%w: a limit of %d", ErrInvalid, n)
		}
	}
}

// Data is shown to others beside the name of the holder, for example what the lock is held for. Do not modify it.
func Data(data []byte) Option { return func(l *Lock) { l.data = data } }

// NewLock returns a lock among the queues of a node. Only kith itself has them: applications call
// Node.Lock.
func NewLock(queues *queue.Manager, name string, options ...Option) *Lock {
	l := &Lock{queues: queues, name: name, limit: 1}
	for _, o := range options {
		o(l)
	}
	return l
}

// Acquire waits for the lock. Callers on all nodes get it in order of arrival. It blocks until
// then, or until ctx or the node ends.
//
// After an error the caller neither holds the lock nor waits for it, so the outcome is always NotDone. Errors are the cause of
// ctx, with a hint that names the holder; ErrRevoked if this caller was asked to release it; kith.ErrSessionEnded if the node's
// session ended; ErrInvalid, ErrTooLarge, ErrQuota, ErrFull, and those of all calls to the cluster.
func (l *Lock) Acquire(ctx context.Context) (*Held, error) { return l.acquire(ctx, "acquire", false) }

// TryAcquire is Acquire without waiting for others: if the lock is held, the error is ErrHeld and contains a *HeldError.
func (l *Lock) TryAcquire(ctx context.Context) (*Held, error) {
	return l.acquire(ctx, "try to acquire", true)
}

func (l *Lock) acquire(ctx context.Context, op string, try bool) (*Held, error) {
	if l.invalid != nil {
		return nil, notDone(op, l.name, l.invalid)
	}
	slot, err := l.queues.Enter(ctx, op, queue.Request{
		Kind: statepb.QueueName_LOCK, Queue: l.name, Data: l.data, Limit: l.limit, OnlyIfHeld: try,
	})
	if held, ok := errors.AsType[*queue.HeldError](err); ok {
		e := &HeldError{}
		l.queues.Replica().View(func(m *state.Machine) { e.Holder = Contender(queue.Describe(m, held.Holder)) })
		return nil, notDone(op, l.name, e)
	}
	if err != nil {
		return nil, err
	}
	if err := slot.Await(ctx, int(l.limit)); err != nil {
		hint := l.waitingFor(slot.Token())
		slot.Abandon()
		return nil, queue.NotDone(op, l.name, err, hint)
	}
	return &Held{name: l.name, slot: slot}, nil
}

// waitingFor describes what a waiter with this token waits for, "" if it does not wait.
func (l *Lock) waitingFor(token uint64) (hint string) {
	l.queues.Replica().View(func(m *state.Machine) {
		q, _ := m.Queue(statepb.QueueName_LOCK, l.name)
		if i, ok := q.Find(token); ok && i > 0 {
			head := Contender(queue.Describe(m, q.Slots[0]))
			hint = fmt.Sprintf("held by %s, token %d; this caller was at position %d", head.owner(), head.Token, i)
		}
	})
	return hint
}

// Contender is a holder of a lock or a waiter.
type Contender struct {
	Name string // of the node or client
	// Node is the node's name, "" if its session has ended. Client is the ID of the remote client that the node acts for,
	// "" for the node itself.
	Node, Client string
	Token        uint64 // fencing token
	Data         []byte // see [Data]; owned by the caller
	Age          time.Duration
	Revoked      bool // it was asked to release the lock, and has not done so yet
}

func (c *Contender) owner() string {
	if c.Client != "" {
		return fmt.Sprintf("client %q of %s", c.Client, c.Node)
	}
	return c.Name
}

// Explanation lists the holders of a lock and those that wait for it, in order.
type Explanation struct {
	Holders, Waiters []Contender
	Revision         uint64 // the cluster's at that moment
}

// Explain returns the holders of the lock and the waiters. It blocks until a majority has confirmed that, or until ctx or the
// node ends.
func (l *Lock) Explain(ctx context.Context) (Explanation, error) {
	const op = "explain"
	var e Explanation
	// No slot has the token 0: this changes nothing, but brings the agreed time, and with it the ages, up to date.
	_, err := l.queues.Replica().Propose(ctx, &statepb.Command{Op: &statepb.Command_UpdateSlot{
		UpdateSlot: &statepb.UpdateSlot{Queue: l.queue()},
	}})
	if err == nil {
		err = l.queues.Replica().View(func(m *state.Machine) {
			e.Revision = m.Revision()
			q, _ := m.Queue(statepb.QueueName_LOCK, l.name)
			for i, s := range q.Slots {
				c := Contender(queue.Describe(m, s))
				if i < q.Holding() {
					e.Holders = append(e.Holders, c)
				} else {
					e.Waiters = append(e.Waiters, c)
				}
			}
		})
	}
	if err != nil {
		err := outcome.With(op, l.name, err, outcome.NotDone).(*outcome.Error)
		err.Outcome = outcome.NotDone
		return e, err
	}
	return e, nil
}

func (l *Lock) queue() *statepb.QueueName {
	return &statepb.QueueName{Kind: statepb.QueueName_LOCK, Name: l.name}
}

// Revoke asks the holder with this token to release the lock, and does not wait for that. The holder's context ends with
// ErrRevoked. The next one gets the lock when the holder has released it or its session has ended, but not before (S13). A
// waiter is removed at once. The error is ErrNotHeld if no holder or waiter has the token; [Lock.Explain] returns the tokens.
func (l *Lock) Revoke(ctx context.Context, token uint64) error {
	err := l.queues.Revoke(ctx, l.queue(), token)
	if errors.Is(err, queue.ErrLost) {
		return notDone("revoke", l.name, ErrNotHeld)
	}
	return err
}
