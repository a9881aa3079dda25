package shard

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kv"
)

// keyIndex has the names of the keys of Each by shard, so that a new owner need not list all keys.
type keyIndex [eachCount]keyBucket

// keyBucket has the keys of one shard. It is safe for concurrent use.
type keyBucket struct {
	mu      sync.Mutex // guards the fields below
	keys    map[string]bool
	changed map[string]bool // the keys that the owner must read again; nil unless this worker is the owner
	synced  bool            // the watch has started over, so the owner must read the keys of all its calls
	wake    chan struct{}   // has a value if the owner has something to read
}

// follow keeps the index current until ctx ends. It fails only if the prefix is invalid.
func (x *keyIndex) follow(ctx context.Context, store *kv.Store, prefix string) error {
	for backoff := (retry.Backoff{Min: minJoinPause, Max: maxJoinPause}); ; {
		for change, err := range store.Watch(ctx, prefix, 0) {
			if errors.Is(err, ErrInvalid) {
				return err
			}

			switch change.Kind {
			case kv.Written, kv.Deleted, kv.Expired:
				key := strings.Clone(change.Key[len(prefix):])
				x[Of(key, eachCount)].set(key, change.Kind == kv.Written)
			case kv.Synced: // the watch has started over, and does not report keys that were deleted meanwhile
				x.update(func(b *keyBucket) {
					b.synced = true
					wakeup.Signal(b.wake)
				})
			default: // a Resync, or an error that ends the stream
				x.update(func(b *keyBucket) { b.keys = nil })
			}
		}

		if !backoff.Sleep(ctx) {
			return nil
		}
	}
}

// update calls fn with each bucket, under its mutex.
func (x *keyIndex) update(fn func(*keyBucket)) {
	for i := range x {
		x[i].mu.Lock()
		fn(&x[i])
		x[i].mu.Unlock()
	}
}

// set records a change of a key.
func (b *keyBucket) set(key string, exists bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.keys == nil {
		b.keys = make(map[string]bool)
	}
	if exists {
		b.keys[key] = true
	} else {
		delete(b.keys, key)
	}
	b.markLocked(key)
}

// mark makes the owner read a key again.
func (b *keyBucket) mark(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.markLocked(key)
}

func (b *keyBucket) markLocked(key string) {
	if b.changed != nil {
		b.changed[key] = true
		wakeup.Signal(b.wake)
	}
}

// open begins to collect changes for an owner, and counts all keys as changed. The returned channel
// gets a signal when there are changes to take.
func (b *keyBucket) open() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.changed, b.wake = make(map[string]bool), make(chan struct{}, 1)
	maps.Copy(b.changed, b.keys)
	b.wake <- struct{}{}
	return b.wake
}

// takeChanged returns the keys that may have changed since the last call. The argument calls has the
// owner's calls, by key.
func (b *keyBucket) takeChanged(calls map[string]*keyCall) map[string]bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	changed := b.changed
	if b.synced {
		for key := range calls {
			changed[key] = true
		}
	}
	b.changed, b.synced = make(map[string]bool), false
	return changed
}

// close stops collecting changes for the owner.
func (b *keyBucket) close() {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.changed = nil
}
