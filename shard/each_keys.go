package shard

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"

	"github.com/kith-go/kith/internal/retry"
	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/kv"
)

// keyIndex has the names of the keys of Each by shard, so that a new owner need not list all keys.
type keyIndex [eachCount]keyBucket

// keyBucket has the keys of one shard. It is safe for concurrent use.
type keyBucket struct {
	mu      sync.Mutex // guards the fields below
	keys    map[string]bool
	changed map[string]bool // the keys that the owner must read again; nil unless this worker is the owner
	wake    chan struct{}   // has a value if changed is not empty
}

// indexKeys keeps the index current until ctx ends. It fails only if the view is invalid.
func indexKeys[T any](ctx context.Context, keys *kv.View[T], index *keyIndex) error {
	for backoff := (retry.Backoff{Min: minJoinPause, Max: maxJoinPause}); ; {
		for change, err := range keys.Watch(ctx, 0) {
			switch change.Kind { // an undecodable value has a kind too
			case kv.Written, kv.Deleted, kv.Expired:
				index[Of(change.Key, eachCount)].set(strings.Clone(change.Key), change.Kind == kv.Written)
			case kv.Resync:
				index.clear()
			default:
				if errors.Is(err, ErrInvalid) {
					return err
				}
			}
		}

		if !backoff.Sleep(ctx) { // the watch could not begin, or the node has ended
			return nil
		}
		index.clear()
	}
}

// clear forgets all keys. The owners read them again, and so keep the calls that are still valid.
func (x *keyIndex) clear() {
	for i := range x {
		b := &x[i]
		b.mu.Lock()
		for key := range b.keys {
			b.markLocked(key)
		}
		b.keys = nil
		b.mu.Unlock()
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

// open begins to collect changes for an owner, and counts all keys as changed. The result has a
// value when there are changes to take.
func (b *keyBucket) open() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.changed, b.wake = make(map[string]bool), make(chan struct{}, 1)
	maps.Copy(b.changed, b.keys)
	b.wake <- struct{}{}
	return b.wake
}

// takeChanged returns the keys that have changed since the last call.
func (b *keyBucket) takeChanged() map[string]bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	changed := b.changed
	b.changed = make(map[string]bool)
	return changed
}

// close ends what open began.
func (b *keyBucket) close() {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.changed = nil
}
