package consensus

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

const (
	// readRetryTicks is how long a round waits for its answer before another round begins. The time
	// doubles with each round, up to maxReadRetryTicks.
	readRetryTicks    = 2
	maxReadRetryTicks = retryTicks
	// maxRounds is how many rounds may be in progress before rounds without callers are removed.
	maxRounds = 256

	// Rounds that overlap begin minRoundGap apart on average, and at most roundBurst at once. Where
	// answers take long, the gap grows so that about overlappingRounds are in progress.
	minRoundGap       = 500 * time.Microsecond
	roundBurst        = 8
	overlappingRounds = 16
)

// reads are linearizable reads that wait for a read index (S10): an index that the leader had
// committed after the read arrived, confirmed by a majority. A read does not wait for the rounds in
// progress, but the rate of overlapping rounds is limited, so under load many reads share one. The
// answer to a round also confirms all earlier rounds, so a lost answer does no harm.
type reads struct {
	mu     sync.Mutex // guards the two fields below
	next   *readRound // not sent yet, nil without reads
	closed error

	// The fields below belong to the Raft loop.
	rounds  []*readRound // without an answer, the oldest first
	counter uint64
	retries int          // rounds since the last answer that only repeat others
	urgent  bool         // the leader has changed: begin a round at once
	ready   []*readRound // confirmed, until the index is applied
	cleaned uint64       // the tick of the last removeUnneeded

	// overlapAt is the earliest time at which a round may begin while other rounds are in progress.
	// timer wakes the loop for that round, at timerAt. No timer is set while answers are prompt,
	// because an answer then wakes the loop sooner, and timers are not free.
	overlapAt, timerAt time.Time
	timer              *time.Timer
	prompt             bool
}

// read is a read that the replica makes for its own purposes.
type read struct {
	// done is called in the Raft loop, with the confirmed index or an error.
	done func(index uint64, err error)
}

// readRound is one request for a read index. It keeps only a count of the callers of Barrier, so
// callers that give up use no memory.
type readRound struct {
	reads   []*read
	callers atomic.Int64
	done    chan struct{} // closed after err is set
	err     error

	key     string // its context, which is never used twice
	started uint64 // tick
	sent    time.Time
	applied uint64 // the index that this node had applied when the round began
	index   uint64
}

func newReadRound() *readRound { return &readRound{done: make(chan struct{})} }

func (r *readRound) isUnneeded() bool { return len(r.reads) == 0 && r.callers.Load() == 0 }

func (r *readRound) finish(err error) {
	r.err = err
	close(r.done)
	for _, one := range r.reads {
		one.done(r.index, err)
	}
}

// join calls enter to add a read to the next round, and returns that round.
func (q *reads) join(enter func(*readRound)) (*readRound, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed != nil {
		return nil, q.closed
	}

	if q.next == nil {
		q.next = newReadRound()
	}
	enter(q.next)
	return q.next, nil
}

func (q *reads) add(one *read) error {
	_, err := q.join(func(r *readRound) { r.reads = append(r.reads, one) })
	return err
}

// take returns the next round, which no read can join afterwards.
func (q *reads) take() *readRound {
	q.mu.Lock()
	defer q.mu.Unlock()
	taken := q.next
	q.next = nil
	if taken == nil {
		return newReadRound()
	}
	return taken
}

func (q *reads) waiting() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.next != nil && !q.next.isUnneeded()
}

// close fails all pending and future reads.
func (q *reads) close(err error) {
	q.mu.Lock()
	q.closed = err
	q.mu.Unlock()

	left := append(slices.Concat(q.ready, q.rounds), q.take())
	q.rounds, q.ready = nil, nil
	for _, round := range left {
		round.finish(err)
	}
	if q.timer != nil {
		q.timer.Stop()
	}
}

// retryNow begins another round at once, because a new leader does not know the rounds in progress.
func (q *reads) retryNow() { q.urgent, q.retries = len(q.rounds) > 0, 0 }

// startReads asks raft for a read index if a round is due.
func (m *member) startReads() {
	if m.hung || m.leader != nil && m.leader.patience.IsSilent() {
		return
	}
	if m.lead == m.id && !m.isEstablishedLeader() {
		return // it does not know yet what is committed
	}
	if key := m.nextRound(); key != nil {
		m.node.ReadIndex(key)
	}
}

// nextRound begins a round if reads are waiting, or if the answers to earlier rounds may be lost.
// It returns the context for the request to the leader, nil if no round is due.
func (c *core) nextRound() (key []byte) {
	q := &c.reads
	if c.lead == raft.None {
		return nil // no node could answer
	}

	if len(q.rounds) == 0 {
		if q.waiting() {
			return c.startRound()
		}
		return nil
	}

	switch age := c.tick - q.rounds[len(q.rounds)-1].started; {
	case q.urgent, age >= min(uint64(readRetryTicks)<<min(q.retries, 8), maxReadRetryTicks):
		q.retries++
		return c.startRound()
	case q.waiting() && c.mayOverlap():
		return c.startRound()
	}
	return nil
}

// mayOverlap reports whether another round may begin now. If not, the loop is woken in time.
func (c *core) mayOverlap() bool {
	q, now := &c.reads, time.Now()
	wait := q.overlapAt.Sub(now)
	if wait > 0 && !q.prompt && !q.timerAt.After(now) {
		q.timer, q.timerAt = time.AfterFunc(wait, c.inbox.wake), q.overlapAt
	}
	return wait <= 0
}

func (c *core) startRound() []byte {
	q := &c.reads
	if !mutation.Bug(mutation.ReuseReadContext) {
		q.counter++
	}
	q.urgent = false
	if q.cleaned != c.tick {
		q.cleaned = c.tick
		q.removeUnneeded()
	}

	key, round, now := c.readKey(q.counter), q.take(), time.Now()
	round.key, round.started, round.sent, round.applied = string(key), c.tick, now, c.applied
	q.rounds = append(q.rounds, round)

	gap := min(max(minRoundGap, now.Sub(q.rounds[0].sent)/overlappingRounds), timeouts.Tick)
	unused := min(max(0, now.Sub(q.overlapAt)), (roundBurst-1)*minRoundGap)
	q.overlapAt = now.Add(gap - unused)
	return key
}

// readKey returns the context of this node's round with this number.
func (c *core) readKey(round uint64) []byte {
	key := binary.BigEndian.AppendUint64(make([]byte, 0, 24), c.id)
	key = binary.BigEndian.AppendUint64(key, c.cfg.Incarnation)
	return binary.BigEndian.AppendUint64(key, c.cfg.firstNumber()+round)
}

// removeUnneeded removes rounds whose callers have gone. Among the rounds in progress it removes
// only the oldest ones, because the answer to a later round may confirm an earlier round that is
// still needed.
func (q *reads) removeUnneeded() {
	q.ready = slices.DeleteFunc(q.ready, (*readRound).isUnneeded)
	for len(q.rounds) >= maxRounds && q.rounds[0].isUnneeded() {
		q.rounds = q.rounds[1:]
	}
}

// confirmReads processes raft's answers to rounds.
func (m *member) confirmReads(states []raft.ReadState) {
	for _, s := range states {
		if what := m.reads.contradiction(s.RequestCtx, s.Index); what != "" {
			m.diverge(m.lead, what)
			return
		}
		m.reads.confirm(s.RequestCtx, s.Index)
	}
}

// find returns the position of a round, or -1 if that round or a later round was already answered.
func (q *reads) find(key []byte) int {
	return slices.IndexFunc(q.rounds, func(round *readRound) bool { return round.key == string(key) })
}

// contradiction describes the problem if the answer to a round shows that the leader lacks
// committed entries (S3). Otherwise it returns "".
func (q *reads) contradiction(key []byte, index uint64) string {
	i := q.find(key)
	if i < 0 || index >= q.rounds[i].applied {
		return ""
	}
	return fmt.Sprintf("it has committed up to index %d, and this node had applied %d before",
		index, q.rounds[i].applied)
}

// confirm processes the answer to a round, which also confirms the rounds before it.
func (q *reads) confirm(key []byte, index uint64) {
	i := q.find(key)
	if i < 0 {
		return
	}

	q.prompt = time.Since(q.rounds[i].sent) < 2*minRoundGap
	for _, round := range q.rounds[:i+1] {
		round.index = index
		q.ready = append(q.ready, round)
	}
	q.rounds = slices.Delete(q.rounds, 0, i+1)
	q.retries = 0
}

// awaitedUpTo returns the latest confirmed index up to limit that is not applied yet, or 0.
func (q *reads) awaitedUpTo(limit uint64) (index uint64) {
	for _, round := range q.ready {
		if round.index > limit {
			break
		}
		index = round.index
	}
	return index
}

// ensureRound makes sure that the leader is asked for a read index, even if no caller reads.
func (q *reads) ensureRound() {
	if len(q.rounds) == 0 && !q.waiting() {
		_ = q.add(&read{done: func(uint64, error) {}}) // fails only when the replica has ended
	}
}

// finishReads ends the reads whose index was applied.
func (c *core) finishReads() {
	q := &c.reads
	for len(q.ready) > 0 && q.ready[0].index <= c.applied {
		round := q.ready[0]
		q.ready = q.ready[1:]
		round.finish(nil)
	}
}

// Barrier blocks until this node has applied every change that was acknowledged anywhere before the
// call: a linearizable read is a Barrier followed by a View. Concurrent calls share a round of
// messages to a majority.
//
// Errors are *outcome.Error with outcome NotDone: ErrNoQuorum around the cause of ctx, ErrClosed,
// ErrStateLost.
func (c *core) Barrier(ctx context.Context) error {
	if ctx.Err() != nil {
		return c.failed(c.timedOut(ctx), outcome.NotDone)
	}
	if mutation.Bug(mutation.ReadLocally) {
		return nil
	}

	round, err := c.reads.join(func(r *readRound) { r.callers.Add(1) })
	if err == nil {
		c.inbox.wake()
		select {
		case <-round.done:
			err = round.err
		case <-ctx.Done():
			round.callers.Add(-1)
			err = c.timedOut(ctx)
		}
	}
	if err != nil {
		return c.failed(err, outcome.NotDone)
	}
	return nil
}
