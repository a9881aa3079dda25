package kithcertmagic

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
)

const (
	// confirmTimeout is how long a read waits for a majority before it uses the node's copy.
	confirmTimeout = time.Second
	// confirmPause is how long reads skip that wait after a timeout, because one TLS handshake
	// makes several reads.
	confirmPause = 2 * time.Second
	// missingTimeout is how long a read waits for a file that the node's copy lacks.
	missingTimeout = 5 * time.Second
)

// reader makes the reads that must not wait for the end of an outage. An old copy causes no second
// order: certmagic reads again under the lock, and a node that holds the lock has all writes of the
// former holders. It is safe for concurrent use.
type reader struct {
	node     *kith.Node
	started  atomic.Bool               // get has found a key
	timedOut atomic.Pointer[time.Time] // when a majority last failed to answer
}

// snapshot returns the keys, and whether a majority has confirmed them.
func (r *reader) snapshot(ctx context.Context) (keys *kv.Snapshot, confirmed bool, err error) {
	if last := r.timedOut.Load(); last == nil || time.Since(*last) > confirmPause {
		limited, cancel := context.WithTimeout(ctx, confirmTimeout)
		defer cancel()
		if keys, err = r.node.KV().Snapshot(limited); err == nil || ctx.Err() != nil {
			return keys, err == nil, err
		}
		r.timedOut.Store(new(time.Now()))
	}

	keys, err = r.node.KV().Stale().Snapshot(ctx)
	return keys, false, err
}

// get returns a key. Until get has found any key, it waits for a missing key as long as ctx lasts:
// the cluster may still be forming, and the program has no certificate to serve.
func (r *reader) get(ctx context.Context, key string) (kv.Entry, error) {
	if keys, confirmed, err := r.snapshot(ctx); err == nil {
		if entry, err := keys.Get(key); err == nil {
			r.started.Store(true)
			return entry, nil
		} else if confirmed {
			return entry, err
		}
	}

	if r.started.Load() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, missingTimeout)
		defer cancel()
	}
	return r.node.KV().Get(ctx, key)
}
