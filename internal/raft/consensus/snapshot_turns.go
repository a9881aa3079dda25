package consensus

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

// turn is the right to send a snapshot. The nil turn is that of a member which need not wait.
type turn struct {
	slow    *time.Timer
	release func()
	sent    int // bytes of the current slice
}

// turns limits the snapshots that are sent at a time. It contains a token for each of them.
type turns chan struct{}

func newTurns() turns { return make(turns, maxTransfers) }

// await blocks until a snapshot may be sent, or ctx ends. Meanwhile it calls waiting, unless that
// is nil, every timeouts.Ping; an error of it ends the wait.
func (t turns) await(ctx context.Context, waiting func() error) (*turn, error) {
	ticker := time.NewTicker(timeouts.Ping)
	defer ticker.Stop()

	for {
		select {
		case t <- struct{}{}:
			release := sync.OnceFunc(func() { <-t })
			return &turn{slow: time.AfterFunc(sliceTime, release), release: release}, nil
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

// progress is called after each chunk.
func (t *turn) progress(bytes int) {
	if t == nil {
		return
	}

	if t.sent += bytes; t.sent >= sliceBytes {
		t.sent = 0
		t.slow.Reset(sliceTime)
	}
}

func (t *turn) end() {
	if t != nil {
		t.slow.Stop()
		t.release()
	}
}
