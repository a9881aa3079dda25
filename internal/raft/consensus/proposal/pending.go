// Package proposal keeps the commands that a node has proposed until it has their results. It
// chooses which to send next, numbers them, encodes them in batches, and decides when they are sent
// again (S8). Retries count in ticks of the Raft loop.
//
// Only a [Window] of commands is in flight. The other commands wait on their node. There, clients
// get equal shares, commands for locks overtake commands for keys, and a caller that gives up costs
// the cluster nothing.
package proposal

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/fair"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

const (
	// MaxCommandBytes is the size of the largest command. An entry, a frame and a raft message can
	// each contain several commands.
	MaxCommandBytes = 16 << 20
	// MaxBatchBytes limits a batch of several commands.
	MaxBatchBytes = 512 << 10
	// minRetryTicks is the shortest time before something without a result is sent again: one
	// second.
	minRetryTicks = 20
)

// Call is a pending proposal.
type Call struct {
	item   fair.Item[share, *Call]
	urgent bool
	flight Flight

	seq     uint64 // valid once it was sent
	command Command
	// done is closed after result or err was set.
	done   chan struct{}
	result state.Result
	err    error
	// The ticks at which the command was first and last sent to a leader, and the number of
	// attempts.
	firstSent, lastSent uint64
	tries               int
	queued              bool
	// skipped means that the result may be in entries that this observer has skipped.
	skipped bool
}

// Pending contains the pending proposals of a node. Callers add them, the Raft loop sends them and
// delivers the results. Its methods are safe for concurrent use, except for Proposer.
type Pending struct {
	mu sync.Mutex // guards the fields below

	proposer    uint64 // the ID under which this node is registered, 0 if it is not
	incarnation uint64
	registering uint64 // tick of the last attempt to register, 0 if the next one is due

	waiting waiting
	window  Window
	calls   map[uint64]*Call // those that were sent, by sequence number
	// abandoned holds the calls that were sent, and whose callers have given up. They are never
	// sent again, but count against the window until they have a result or count as lost.
	abandoned map[uint64]*Call
	low       uint64  // the lowest sequence number in calls
	next      uint64  // the sequence number of the next call
	queue     []*Call // calls to send again, by sequence number
	batch     []*Call // reused by NextBatch
	closed    error

	answered time.Time // of the last result
	tick     uint64    // the latest known tick
	// latency is the recent time until a result, in ticks. It rises at once after a slow result,
	// and falls gradually after fast results.
	latency uint64
	silence silence
}

// NewPending returns the proposals of a process that is not registered yet.
func NewPending(incarnation uint64) *Pending {
	return &Pending{
		incarnation: incarnation,
		calls:       make(map[uint64]*Call),
		abandoned:   make(map[uint64]*Call),
	}
}

// StartAt sets the sequence number of the first call. It must be called before a call is added.
func (p *Pending) StartAt(seq uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.low, p.next = seq, seq
}

// Done is closed when the call has a result or has failed.
func (c *Call) Done() <-chan struct{} { return c.done }

// Result returns the result, which is read-only. It is valid after Done was closed, if Err is nil.
func (c *Call) Result() *statepb.Result { return c.result.Message() }

// Err returns why the call has failed. It is valid after Done was closed.
func (c *Call) Err() error { return c.err }

// Tries returns how often the command was sent. It is valid after Done was closed.
func (c *Call) Tries() int { return c.tries }

func (c *Call) fail(err error) {
	c.err = err
	close(c.done)
}

// number removes a call from the waiting calls, and assigns its sequence number. mu is held.
func (p *Pending) number(c *Call, now time.Time) {
	p.waiting.queueOf(c).Take(&c.item, now)
	p.waiting.totals.Sent++
	p.waiting.totals.WaitTime += now.Sub(c.item.Arrived)
	if !c.urgent {
		c.flight = p.window.Send(c.item.Size, now)
	}

	c.seq = p.next
	p.next++
	p.calls[c.seq] = c
}

// remove forgets a call that was sent. mu is held.
func (p *Pending) remove(c *Call) {
	delete(p.calls, c.seq)
	delete(p.abandoned, c.seq)
	c.command = nil
	for p.low < p.next && p.calls[p.low] == nil {
		p.low++
	}
}

// Abandon forgets a canceled call, and returns whether it was ever sent. A call that was not sent
// never will be.
func (p *Pending) Abandon(c *Call) (sent bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if !c.urgent {
		p.waiting.shared.GaveUp(&c.item, time.Now())
	}
	switch {
	case c.item.Waits() && !mutation.Bug(mutation.SendWithdrawn):
		p.waiting.queueOf(c).Remove(&c.item)
		p.waiting.totals.Dropped++
	case p.calls[c.seq] != c: // it has ended
	case c.queued: // its last attempt counts as lost
		p.remove(c)
		p.window.Forget(c.flight)
	default:
		p.remove(c)
		p.abandoned[c.seq] = c
	}
	return c.tries > 0
}

// Answer delivers results. It returns false if the state machine does not know this node's
// registration.
func (p *Pending) Answer(answers []state.Answer) (known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known = true
	now := time.Now()
	for _, a := range answers {
		if a.Registration != nil || a.Proposer != p.proposer {
			continue
		}
		p.silence.since, p.answered = 0, now
		known = known && a.Result.Code() != statepb.Result_UNKNOWN_PROPOSER
		if c := cmp.Or(p.calls[a.Seq], p.abandoned[a.Seq]); c != nil {
			p.latency = max(p.tick-min(c.firstSent, p.tick), p.latency-p.latency/4)
			p.window.Done(c.flight, now)
			if !c.urgent && p.abandoned[a.Seq] == nil {
				p.waiting.shared.Answered(&c.item, now)
			}
			p.remove(c)
			c.result = a.Result
			close(c.done)
		}
		if len(p.calls) == 0 {
			p.silence.largest = 0
		}
	}
	return known
}

// NextBatch returns commands that may be sent now as an encoded Batch, or nil.
func (p *Pending) NextBatch(tick uint64) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queue = slices.DeleteFunc(p.queue, func(c *Call) bool { return p.calls[c.seq] != c })
	if p.proposer == 0 || len(p.queue)+p.waiting.len() == 0 {
		return nil
	}

	calls, size, now := p.batch, batchOverhead, time.Now()
	fits := func(c *Call) bool {
		return c != nil && (len(calls) == 0 || size+c.item.Size <= min(p.window.Portion(), MaxBatchBytes))
	}
	add := func(c *Call) { calls, size = append(calls, c), size+c.item.Size+commandOverhead }

	for len(calls) < len(p.queue) && fits(p.queue[len(calls)]) {
		add(p.queue[len(calls)])
	}
	p.queue = slices.Delete(p.queue, 0, len(calls))
	for c := p.nextWaiting(now); len(p.queue) == 0 && fits(c); c = p.nextWaiting(now) {
		p.number(c, now)
		add(c)
	}
	if len(calls) == 0 {
		return nil
	}

	batch := appendBatchHeader(make([]byte, 0, size), p.proposer, p.low)
	for _, c := range calls {
		batch = c.appendTo(batch)
		c.queued, c.lastSent = false, tick
		if c.tries++; c.tries == 1 {
			c.firstSent = tick
		}
	}
	p.batch = slices.Delete(calls, 0, len(calls))
	p.silence.largest = max(p.silence.largest, len(batch))
	return batch
}

// Queued returns the number of commands to send, 0 if none may be sent now.
func (p *Pending) Queued() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.proposer == 0 {
		return 0
	}
	if p.waiting.len() > 0 && p.nextWaiting(time.Now()) != nil {
		return len(p.queue) + p.waiting.len()
	}
	return len(p.queue)
}

// Retry queues all calls again that were sent up to the given tick.
func (p *Pending) Retry(until uint64) {
	p.requeue(func(c *Call) bool { return c.lastSent <= until })
}

// RetryOverdue queues the calls again that should have a result by now. The first retry comes after
// one second plus twice the recent latency. The wait doubles with each further attempt, so that
// retries do not add load to a slow cluster.
func (p *Pending) RetryOverdue(now uint64) {
	p.mu.Lock()
	p.tick = now
	wait := minRetryTicks + 2*p.latency
	p.mu.Unlock()
	p.requeue(func(c *Call) bool {
		if p.abandoned[c.seq] == c {
			return now-c.lastSent >= wait
		}
		return now-c.lastSent >= wait<<min(c.tries-1, 5)
	})
}

func (p *Pending) requeue(due func(*Call) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.abandoned {
		if due(c) {
			p.window.Forget(c.flight)
			p.remove(c)
		}
	}

	before := len(p.queue)
	for _, c := range p.calls {
		if !c.queued && due(c) {
			c.queued = true
			p.queue = append(p.queue, c)
		}
	}
	if len(p.queue) > before {
		slices.SortFunc(p.queue, func(a, b *Call) int { return cmp.Compare(a.seq, b.seq) })
	}
}

// IsWaiting reports whether a call or the registration has no result yet.
func (p *Pending) IsWaiting() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.proposer == 0 || len(p.calls)+p.waiting.len() > 0
}

// Close fails all pending and future calls.
func (p *Pending) Close(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed == nil {
		p.closed = err
		p.waiting.failAll(err)
		p.fail(err, func(*Call) bool { return true })
	}
}

// fail ends the calls that were sent and match. mu is held.
func (p *Pending) fail(err error, match func(*Call) bool) {
	for _, c := range p.calls {
		if match(c) {
			p.remove(c)
			p.window.Forget(c.flight)
			c.fail(err)
		}
	}
}
