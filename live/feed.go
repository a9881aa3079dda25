package live

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kv"
)

const (
	// probeInterval is the time between two checks that a replica with streams is up to date.
	probeInterval = 2 * time.Second
	// syncTimeout limits one check. It is long enough for an election.
	syncTimeout = 5 * time.Second

	minRetryDelay = 20 * time.Millisecond
	maxRetryDelay = time.Second
)

// feed keeps this replica's ring up to date, and lets streams wait until the ring is up to date. It
// is safe for concurrent use.
type feed struct {
	node    *kith.Node
	key     string
	codec   kv.Codec[[]record]
	reports *reporter

	mu       sync.Mutex
	ring     *ring         // nil until a follower has created a ring
	revision kv.Revision   // the revision of the last write that ring covers
	changed  chan struct{} // closed when ring or revision changes; nil while no call waits
}

// run follows the hub's key until ctx ends, and then ends all streams.
func (f *feed) run(ctx context.Context) {
	var probe sync.WaitGroup
	defer probe.Wait()
	probe.Go(func() { f.probe(ctx) })

	backoff := retry.Backoff{Min: minRetryDelay, Max: maxRetryDelay}
	for hadRing := false; ; {
		w := &follower{feed: f}
		if hadRing { // Disconnects may have been lost between two rings; the first ring misses none
			w.unseenDisconnect = time.Now()
		}
		err := w.run(ctx)
		f.update(nil, 0)

		if isFault(ctx, err) {
			f.reports.report(watchFailed, err)
		}
		if w.ring != nil {
			hadRing = true
			backoff.Reset()
		}
		if !backoff.Sleep(ctx) {
			return
		}
	}
}

// isFault reports whether err is a real failure, and not caused by a stop of the node. ctx is the
// node's context.
func isFault(ctx context.Context, err error) bool {
	return err != nil && ctx.Err() == nil && !errors.Is(err, kith.ErrClosed)
}

// update sets the current ring and its revision. It closes a ring that it replaces.
func (f *feed) update(r *ring, revision kv.Revision) {
	f.mu.Lock()
	replaced, changed := f.ring, f.changed
	f.ring, f.revision, f.changed = r, revision, nil
	f.mu.Unlock()

	if replaced != nil && replaced != r {
		replaced.close()
	}
	if changed != nil {
		close(changed)
	}
}

// probe ends the streams whenever this replica cannot show that it is up to date. Otherwise the
// browsers of a replica that is cut off would wait in silence, instead of moving to another replica.
func (f *feed) probe(ctx context.Context) {
	for wakeup.Sleep(ctx, probeInterval) {
		f.mu.Lock()
		r := f.ring
		f.mu.Unlock()
		if r == nil || !r.hasStreams() {
			continue
		}

		_, err := f.sync(ctx)
		if err != nil {
			r.endStreams()
		}
		if isFault(ctx, err) {
			f.reports.report(notUpToDate, err)
		}
	}
}

// sync returns the ring once it covers every write that was acknowledged before the call. That takes
// a read of the cluster. It blocks for at most syncTimeout.
func (f *feed) sync(ctx context.Context) (*ring, error) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()

	backoff := retry.Backoff{Min: minRetryDelay, Max: maxRetryDelay}
	for {
		latest, err := f.node.KV().Get(ctx, f.key)
		if err == nil {
			return f.await(ctx, latest.Revision)
		}

		// Retry these errors: the follower creates a missing key, and an overload from a burst of
		// calls is no reason to end streams.
		temporary := errors.Is(err, kv.ErrNotFound) || errors.Is(err, kith.ErrOverloaded)
		if !temporary || !backoff.Sleep(ctx) {
			return nil, err
		}
	}
}

var errBehind = errors.New("the watch of the hub's key is behind")

// await returns the ring once it covers a revision.
func (f *feed) await(ctx context.Context, revision kv.Revision) (*ring, error) {
	for {
		f.mu.Lock()
		if r := f.ring; r != nil && f.revision >= revision {
			f.mu.Unlock()
			return r, nil
		}
		if f.changed == nil {
			f.changed = make(chan struct{})
		}
		changed := f.changed
		f.mu.Unlock()

		select {
		case <-changed:
		case <-ctx.Done():
			return nil, errBehind
		case <-f.node.Context().Done():
			return nil, context.Cause(f.node.Context())
		}
	}
}
