package consensus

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
	// maxCalls and maxCallBytes limit the pending proposals of a node; beyond them calls fail with ErrOverloaded. The
	// window in which the state machine recognises repeated commands (S8) is not smaller.
	maxCalls     = 8192
	maxCallBytes = 64 << 20
	// maxCommandBytes is the size of the largest command. An entry, a frame and a raft message contain several.
	maxCommandBytes = 16 << 20
	// maxBatchBytes is the size at which a batch takes no further command.
	maxBatchBytes = 512 << 10
)

// call is a pending proposal.
type call struct {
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

// proposals are the pending proposals of this node (S8). Callers add them, the Raft loop sends them and delivers the results.
type proposals struct {
	mu sync.Mutex // guards the fields below

	proposer    uint64 // the ID under which this node is registered, 0 if it is not
	incarnation uint64
	name        string
	pid         uint32
	observer    *statepb.Observer // nil on a member

	calls  map[uint64]*call // by sequence number
	low    uint64           // the lowest sequence number without a result
	next   uint64           // that of the next call
	queue  []*call          // calls to send, by sequence number
	bytes  int
	closed error

	tick    uint64 // the latest that is known
	latency uint64 // recent time until a result, in ticks; follows slow ones at once and fast ones slowly
}

// add queues a command. Its slice must have room for the sequence number at the end.
func (p *proposals) add(command []byte) (*call, error) {
	c := &call{done: make(chan *statepb.Result, 1), queued: true}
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
		p.calls = make(map[uint64]*call)
	}
	c.seq = p.next
	p.next++
	command = protowire.AppendTag(command, 1, protowire.VarintType) // protobuf fields can have any order
	c.command = protowire.AppendVarint(command, c.seq)
	p.bytes += len(c.command)
	p.calls[c.seq] = c
	p.queue = append(p.queue, c)
	return c, nil
}

// remove forgets a call, if it is pending. mu is held.
func (p *proposals) remove(c *call) bool {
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

// abandon forgets a canceled call, and returns whether it was ever sent.
func (p *proposals) abandon(c *call) (sent bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remove(c)
	return c.tries > 0
}

// answer delivers results. It returns false if the state machine does not know this node's registration.
func (p *proposals) answer(answers []state.Answer) (known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known = true
	for _, a := range answers {
		if a.Registration != nil || a.Proposer != p.proposer {
			continue
		}
		known = known && a.Result.GetCode() != statepb.Result_UNKNOWN_PROPOSER
		if c := p.calls[a.Seq]; c != nil {
			p.latency = max(p.tick-min(c.firstSent, p.tick), p.latency-p.latency/4)
			p.remove(c)
			c.done <- a.Result
		}
	}
	return known
}

// nextBatch returns queued commands as an encoded Batch of about maxBatchBytes, or nil.
func (p *proposals) nextBatch(tick uint64) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queue = slices.DeleteFunc(p.queue, func(c *call) bool { return p.calls[c.seq] != c })
	if p.proposer == 0 || len(p.queue) == 0 {
		return nil
	}
	n, size := 0, 2*(1+binary.MaxVarintLen64)
	for n < len(p.queue) && (n == 0 || size < maxBatchBytes) {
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
	return batch
}

func appendBatchHeader(dst []byte, proposer, low uint64) []byte {
	dst = protowire.AppendTag(dst, 1, protowire.VarintType)
	dst = protowire.AppendVarint(dst, proposer)
	dst = protowire.AppendTag(dst, 2, protowire.VarintType)
	return protowire.AppendVarint(dst, low)
}

// ready returns the number of commands to send, 0 if this node is not registered.
func (p *proposals) ready() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.proposer == 0 {
		return 0
	}
	return len(p.queue)
}

// retry queues everything again that was sent until the given tick.
func (p *proposals) retry(until uint64) {
	p.requeue(func(c *call) bool { return c.lastSent <= until })
}

// retryOverdue queues again what should have a result by now: after a second and twice the recent latency, and twice as
// long after each further attempt, so that a slow cluster does not get even more to do.
func (p *proposals) retryOverdue(now uint64) {
	p.mu.Lock()
	p.tick = now
	wait := retryTicks + 2*p.latency
	p.mu.Unlock()
	p.requeue(func(c *call) bool { return now-c.lastSent >= wait<<min(c.tries-1, 5) })
}

func (p *proposals) requeue(due func(*call) bool) {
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
		slices.SortFunc(p.queue, func(a, b *call) int { return cmp.Compare(a.seq, b.seq) })
	}
}

// registration returns the batch that registers this node, nil if it is registered.
func (p *proposals) registration(member uint64) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.proposer != 0 {
		return nil
	}
	b := &statepb.Batch{Registration: &statepb.Registration{Member: member, Incarnation: p.incarnation, Name: p.name, Pid: p.pid}}
	if p.observer != nil {
		b.Proposer, b.Registration = member, &statepb.Registration{Member: member, Observer: p.observer} // see isRegistration
	}
	encoded, _ := b.MarshalVT() // cannot fail
	return encoded
}

// setRegistration takes the result of a registration.
func (p *proposals) setRegistration(r *statepb.Registration, result *statepb.Result) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.GetIncarnation() != p.incarnation || p.proposer != 0 {
		return
	}
	switch result.GetCode() {
	case statepb.Result_OK:
		p.proposer = result.GetRevision()
	case statepb.Result_STALE: // the clock of this host was set back since the last start
		p.incarnation = result.GetRevision() + 1
	}
}

// unregister is called if the state machine does not know this node's registration any more. Calls that were sent fail
// with ErrUnknown, the others wait for the next registration.
func (p *proposals) unregister() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.proposer = 0
	p.incarnation++
	p.fail(fmt.Errorf("%w: another process has registered as this node", outcome.ErrUnknown), func(c *call) bool { return c.tries > 0 })
}

func (p *proposals) isRegistered() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.proposer != 0
}

// waiting reports whether a call or the registration has no result yet.
func (p *proposals) waiting() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.proposer == 0 || len(p.calls) > 0
}

// skipped is called when an observer installs a snapshot.
func (p *proposals) skipped() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.calls {
		c.skipped = c.tries > 0
	}
}

// replaceRegistration gives an observer another proposer, 0 for none. The former one was removed with
// its results (S8): calls whose result the observer would have seen are sent again, the others fail
// with ErrUnknown.
func (p *proposals) replaceRegistration(proposer, tick uint64) {
	p.mu.Lock()
	p.proposer = proposer
	p.fail(fmt.Errorf("%w: this observer was cut off for so long that the cluster has forgotten the result", outcome.ErrUnknown),
		func(c *call) bool { return c.skipped })
	p.mu.Unlock()
	p.retry(tick)
}

// close fails all calls, and all later ones.
func (p *proposals) close(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed == nil {
		p.closed = err
		p.fail(err, func(*call) bool { return true })
	}
}

// fail ends the calls that match. mu is held.
func (p *proposals) fail(err error, match func(*call) bool) {
	for _, c := range p.calls {
		if match(c) {
			p.remove(c)
			c.err = err
			close(c.done)
		}
	}
}
