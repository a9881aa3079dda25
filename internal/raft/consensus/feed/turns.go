package feed

import (
	"context"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

const (
	// maxTransfers is how many snapshots a node sends at full speed to paced nodes.
	maxTransfers = 2
	// A transfer that takes longer than sliceTime for sliceBytes stops counting: it costs little,
	// and must not keep others waiting.
	sliceTime  = 500 * time.Millisecond
	sliceBytes = 4 << 20
)

// Turn is the right to send a snapshot. The nil turn is that of a member which need not wait.
type Turn struct {
	slow    *time.Timer
	release func()
	sent    int // bytes of the current slice
}

// Turns limits the snapshots that are sent at a time. It contains a token for each of them.
type Turns chan struct{}

// NewTurns returns turns of which none is taken. They are safe for concurrent use.
func NewTurns() Turns { return make(Turns, maxTransfers) }

// Await blocks until a snapshot may be sent, or ctx ends. Meanwhile it calls waiting, unless that
// is nil, every timeouts.Ping; an error of it ends the wait.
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
