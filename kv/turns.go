package kv

import (
	"container/list"
	"context"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// Of all attempts that have read the same revision of a key, only one can succeed. So the first
// caller on a node that reads a revision gets the turn to write. The other callers skip their
// attempts. They read again at random times after their attempts would have failed. In a tie, the
// oldest caller goes first.
//
// The callers do not form a queue, because nodes compete by timing alone. If the next caller began
// at once, the Raft leader would leave no gap for the writes of other nodes. If it began with a
// read, a node would make fewer updates, and lose more often against other nodes.
//
// Turns only save attempts. The condition of each write keeps updates correct.

const (
	// fewContenders is the largest number of callers that compete without turns. That many callers
	// waste only a few attempts, and any change of their timing would favor some nodes.
	fewContenders = 8
	// The longest pause grows by one round for every contendersPerRound contenders. In an average
	// round, at most twice that many contenders then read the key. That is enough for one of them to
	// see the next revision soon.
	contendersPerRound = 8
	// timerResolution is about the shortest time for which an idle process can sleep.
	timerResolution = time.Millisecond
)

// turns coordinates the updates of a node. The zero value is ready to use,
// and it is safe for concurrent use.
type turns struct {
	mu   sync.Mutex // guards keys and its values
	keys map[string]*contendedKey
}

// contendedKey exists while a key has contenders.
type contendedKey struct {
	name       string
	contenders list.List     // in order of arrival
	current    *turn         // nil if the latest turn has ended
	wake       chan struct{} // a send ends one pause

	streak streak
	gapEnd time.Time // no attempt begins before then
}

// turn is an attempt to replace one revision of a key.
type turn struct {
	revision Revision
	began    time.Time

	ended    chan struct{} // closed when the fields below are set
	took     time.Duration
	replaced bool // the key has changed, by this attempt or by another write
}

// pace is how long a caller's last read and attempt took. Together they are a round.
type pace struct{ read, attempt time.Duration }

// round estimates the time of the next round, given the duration of another caller's attempt. It
// uses the shorter times, because any measured time can include an outage.
func (p pace) round(other time.Duration) time.Duration {
	attempt := min(p.attempt, other)
	return min(p.read, attempt) + attempt
}

// contender is an update in progress.
type contender struct {
	turns    *turns
	key      *contendedKey
	position *list.Element
}

// join adds a contender for the key. The caller must call leave.
func (ts *turns) join(name string) contender {
	ts.mu.Lock()
	defer ts.mu.Unlock()

	if ts.keys == nil {
		ts.keys = make(map[string]*contendedKey)
	}
	key := ts.keys[name]
	if key == nil {
		key = &contendedKey{name: name, wake: make(chan struct{})}
		ts.keys[name] = key
	}
	return contender{turns: ts, key: key, position: key.contenders.PushBack(nil)}
}

func (c contender) leave() {
	c.turns.mu.Lock()
	defer c.turns.mu.Unlock()

	c.key.contenders.Remove(c.position)
	if c.key.contenders.Len() == 0 {
		delete(c.turns.keys, c.key.name)
	}
}

// letOldestRun yields the processor after a read, unless this contender is the oldest or there are
// only few contenders. Concurrent reads end together and tend to keep their order, so a few callers
// could otherwise win every round.
func (c contender) letOldestRun() {
	c.turns.mu.Lock()
	yields := c.key.contenders.Len() > fewContenders && c.key.contenders.Front() != c.position
	c.turns.mu.Unlock()

	if yields {
		runtime.Gosched()
	}
}

// take returns the turn for the revision. If own is true, the turn is the caller's, and the caller
// must end it.
func (c contender) take(revision Revision) (t *turn, own bool) {
	c.letOldestRun()

	c.turns.mu.Lock()
	defer c.turns.mu.Unlock()

	if t := c.key.current; t != nil && t.revision == revision && c.key.contenders.Len() > fewContenders {
		return t, false
	}
	c.key.current = &turn{revision: revision, began: time.Now(), ended: make(chan struct{})}
	return c.key.current, true
}

// skip waits for another contender's turn, and reports whether the key has changed in that turn,
// which makes this caller's attempt pointless. In that case skip blocks until it is time to read the
// key again, or until ctx ends.
//
// The other contender's function may block, and may even wait for this caller. So skip gives up if
// the turn takes much longer than this caller's last attempt.
func (c contender) skip(ctx context.Context, other *turn, own pace) bool {
	behind := time.Since(other.began)
	select {
	case <-ctx.Done():
		return true
	case <-time.After(2*own.attempt + timerResolution - behind):
		return false
	case <-other.ended:
	}

	if other.replaced {
		c.pause(ctx, min(behind, own.attempt), own.round(other.took))
	}
	return other.replaced
}

// end ends a turn, and releases the contenders that wait for it.
func (c contender) end(t *turn, replaced bool) {
	c.turns.mu.Lock()
	if c.key.current == t {
		c.key.current = nil
	}
	c.turns.mu.Unlock()

	t.took, t.replaced = time.Since(t.began), replaced
	close(t.ended)
}

// pause waits for the rest of a skipped attempt, and for a random time that grows with the number of
// contenders. Without the random time, the contenders would read in lockstep and always lose to the
// same node. pause returns early if ctx ends.
func (c contender) pause(ctx context.Context, rest, round time.Duration) {
	c.turns.mu.Lock()
	contenders := c.key.contenders.Len()
	c.turns.mu.Unlock()

	delay := rest + rand.N(1+round*time.Duration(contenders)/contendersPerRound)
	if delay < timerResolution {
		return
	}
	select {
	case <-ctx.Done():
	case <-c.key.wake:
	case <-time.After(delay):
	}
}

// failed wakes two pausing contenders after an update has failed. Their updates may fail for the
// same reason, such as a counter at its limit, and each of them then wakes two more. So all
// contenders learn of the failure in a logarithmic number of rounds.
func (c contender) failed() {
	for range 2 {
		wakeup.Signal(c.key.wake)
	}
}
