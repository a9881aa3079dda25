package feed

import (
	"context"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

const (
	// maxTransfers is how many snapshots a node sends at the same time at full speed to paced nodes
	// (observers and most learners).
	maxTransfers = 2
	// A transfer that needs longer than sliceTime for sliceBytes no longer counts against
	// maxTransfers. Such a slow transfer costs little, and must not keep others waiting.
	sliceTime  = 500 * time.Millisecond
	sliceBytes = 4 << 20
)

// Turn is permission to send a snapshot. A member that need not wait uses a nil Turn.
type Turn struct {
	slow    *time.Timer
	release func()
	sent    int // bytes of the current slice
}

// Turns is a semaphore that limits how many snapshots are sent at a time. It contains one token for
// each transfer.
type Turns chan struct{}

// NewTurns returns a Turns with all turns free. It is safe for concurrent use.
func NewTurns() Turns { return make(Turns, maxTransfers) }

// Await blocks until a snapshot may be sent, or ctx ends. If waiting is not nil, Await calls it
// once per timeouts.Ping, and stops waiting if it returns an error.
func (t Turns) Await(ctx context.Context, waiting func() error) (*Turn, error) {
	ticker := time.NewTicker(timeouts.Ping)
	defer ticker.Stop()

	for {
		select {
		case t <- struct{}{}:
			release := sync.OnceFunc(func() { <-t })
			return &Turn{slow: time.AfterFunc(sliceTime, release), release: release}, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-ticker.C:
		}

		if waiting != nil {
			if err := waiting(); err != nil {
				return nil, err
			}
		}
	}
}

// Progress records that a chunk was sent.
func (t *Turn) Progress(bytes int) {
	if t == nil {
		return
	}

	if t.sent += bytes; t.sent >= sliceBytes {
		t.sent = 0
		t.slow.Reset(sliceTime)
	}
}

// End gives the turn to the next transfer.
func (t *Turn) End() {
	if t != nil {
		t.slow.Stop()
		t.release()
	}
}
