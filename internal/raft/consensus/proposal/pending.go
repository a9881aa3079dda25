// Package proposal keeps the commands that a node has proposed until it has their results. It
// numbers them, encodes them in batches, and decides when they are sent again (S8). Time is counted
// in ticks of the Raft loop.
package proposal

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

const (
	// maxCalls and maxCallBytes limit the pending proposals of a node; beyond them calls fail with
	// ErrOverloaded. The window in which the state machine recognises repeated commands (S8) is not
	// smaller.
	maxCalls     = 8192
	maxCallBytes = 64 << 20
	// MaxCommandBytes is the size of the largest command. An entry, a frame and a raft message
	// contain several.
	MaxCommandBytes = 16 << 20
	// MaxBatchBytes is the size at which a batch takes no further command.
	MaxBatchBytes = 512 << 10
	// minRetryTicks is the shortest time before something without a result is sent again: one
	// second.
	minRetryTicks = 20
)

// Call is a pending proposal.
type Call struct {
	seq     uint64
	command []byte // encoded
	// done receives the result, or is closed after err was set.
	done chan *statepb.Result
	err  error
	// The ticks at which it was sent to a leader for the first and the last time, and how often.
	firstSent, lastSent uint64
	tries               int
	queued              bool
	// skipped: its result may be in entries that this observer has not seen.
	skipped bool
}

// Pending contains the pending proposals of a node. Callers add them, the Raft loop sends them and
// delivers the results. Its methods are safe for concurrent use, except for Proposer.
type Pending struct {
	mu sync.Mutex // guards the fields below

	proposer    uint64 // the ID under which this node is registered, 0 if it is not
	incarnation uint64
	registering uint64 // tick of the last attempt to register, 0 if the next one is due

	calls  map[uint64]*Call // by sequence number
	low    uint64           // the lowest sequence number without a result
	next   uint64           // that of the next call
	queue  []*Call          // calls to send, by sequence number
	bytes  int
	closed error

	tick uint64 // the latest that is known
	// latency is the recent time until a result, in ticks; follows slow ones at once and fast ones
	// slowly.
	latency uint64
	silence silence
}

// NewPending returns the proposals of a process that is not registered yet.
func NewPending(incarnation uint64) *Pending { return &Pending{incarnation: incarnation} }

// Done delivers the result. If the call fails instead, it is closed.
func (c *Call) Done() <-chan *statepb.Result { return c.done }

// Err returns why the call has failed. It is valid after Done was closed.
func (c *Call) Err() error { return c.err }

// Tries returns how often the command was sent. It is valid after Done has delivered or was closed.
func (c *Call) Tries() int { return c.tries }

// Add queues a command. It fails with outcome.ErrOverloaded, or with the error of Close. Its slice
// must have room for the sequence number at the end.
func (p *Pending) Add(command []byte) (*Call, error) {
	c := &Call{done: make(chan *statepb.Result, 1), queued: true}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed != nil:
		return nil, p.closed
	case p.next-p.low >= maxCalls:
		return nil, fmt.Errorf("%w: %d proposals are pending on this node", outcome.ErrOverloaded, maxCalls)
	case p.bytes+len(command) > maxCallBytes:
		return nil, fmt.Errorf("%w: proposals with %d bytes are pending on this node", outcome.ErrOverloaded, p.bytes)
	}

	if p.calls == nil {
		p.calls = make(map[uint64]*Call)
	}
	c.seq = p.next
	p.next++
	// Protobuf fields can have any order.
	command = protowire.AppendTag(command, 1, protowire.VarintType)
	c.command = protowire.AppendVarint(command, c.seq)
	p.bytes += len(c.command)
	p.calls[c.seq] = c
	p.queue = append(p.queue, c)
	return c, nil
}

// remove forgets a call, if it is pending. mu is held.
func (p *Pending) remove(c *Call) bool {
	if p.calls[c.seq] != c {
		return false
	}
	delete(p.calls, c.seq)
	p.bytes -= len(c.command)
	c.command = nil
	for p.low < p.next && p.calls[p.low] == nil {
		p.low++
	}
	return true
}

// Abandon forgets a canceled call, and returns whether it was ever sent.
func (p *Pending) Abandon(c *Call) (sent bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remove(c)
	return c.tries > 0
}

// Answer delivers results. It returns false if the state machine does not know this node's
// registration.
func (p *Pending) Answer(answers []state.Answer) (known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known = true
	for _, a := range answers {
		if a.Registration != nil || a.Proposer != p.proposer {
			continue
		}
		p.silence.since = 0
		known = known && a.Result.GetCode() != statepb.Result_UNKNOWN_PROPOSER
		if c := p.calls[a.Seq]; c != nil {
			p.latency = max(p.tick-min(c.firstSent, p.tick), p.latency-p.latency/4)
			p.remove(c)
			c.done <- a.Result
		}
		if len(p.calls) == 0 {
			p.silence.largest = 0
		}
	}
	return known
}

// NextBatch returns queued commands as an encoded Batch of about maxBatchBytes, or nil.
func (p *Pending) NextBatch(tick uint64) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queue = slices.DeleteFunc(p.queue, func(c *Call) bool { return p.calls[c.seq] != c })
	if p.proposer == 0 || len(p.queue) == 0 {
		return nil
	}

	n, size := 0, 2*(1+binary.MaxVarintLen64)
	for n < len(p.queue) && (n == 0 || size < MaxBatchBytes) {
		size += len(p.queue[n].command) + 1 + binary.MaxVarintLen32
		n++
	}

	batch := appendBatchHeader(make([]byte, 0, size), p.proposer, p.low)
	for _, c := range p.queue[:n] {
		batch = protowire.AppendTag(batch, 3, protowire.BytesType)
		batch = protowire.AppendBytes(batch, c.command)
		c.queued, c.lastSent = false, tick
		if c.tries++; c.tries == 1 {
			c.firstSent = tick
		}
	}
	p.queue = slices.Delete(p.queue, 0, n)
	p.silence.largest = max(p.silence.largest, len(batch))
	return batch
}

func appendBatchHeader(dst []byte, proposer, low uint64) []byte {
	dst = protowire.AppendTag(dst, 1, protowire.VarintType)
	dst = protowire.AppendVarint(dst, proposer)
	dst = protowire.AppendTag(dst, 2, protowire.VarintType)
	return protowire.AppendVarint(dst, low)
}

// Queued returns the number of commands to send, 0 if this node is not registered.
func (p *Pending) Queued() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.proposer == 0 {
		return 0
	}
	return len(p.queue)
}

// Retry queues everything again that was sent until the given tick.
func (p *Pending) Retry(until uint64) {
	p.requeue(func(c *Call) bool { return c.lastSent <= until })
}

// RetryOverdue queues again what should have a result by now: after a second and twice the recent
// latency, and twice as long after each further attempt, so that a slow cluster does not get even
// more to do.
func (p *Pending) RetryOverdue(now uint64) {
	p.mu.Lock()
	p.tick = now
	wait := minRetryTicks + 2*p.latency
	p.mu.Unlock()
	p.requeue(func(c *Call) bool { return now-c.lastSent >= wait<<min(c.tries-1, 5) })
}

func (p *Pending) requeue(due func(*Call) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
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
	return p.proposer == 0 || len(p.calls) > 0
}

// Close fails all calls, and all later ones.
func (p *Pending) Close(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed == nil {
		p.closed = err
		p.fail(err, func(*Call) bool { return true })
	}
}

// fail ends the calls that match. mu is held.
func (p *Pending) fail(err error, match func(*Call) bool) {
	for _, c := range p.calls {
		if match(c) {
			p.remove(c)
			c.err = err
			close(c.done)
		}
	}
}
