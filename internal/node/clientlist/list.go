// Package clientlist keeps the cluster's list of ZeroMQ clients.
//
// Each client is an ordinary key below [Prefix], whose value is the client's public CURVE key. The
// cluster never sees the secret, so neither a backup nor a reader of keys can obtain it. A [List] is a
// node's copy, and an [Admin] changes the list.
package clientlist

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/kv"
)

const (
	// Prefix precedes the name of a client in its key.
	Prefix = "kith/clients/"
	// Subject is the built-in subject that replies with a node's Report, as JSON.
	Subject = "kith.clients"
)

// record is the value of a client's key.
type record struct {
	Key string `json:"key"` // public, in Z85
}

// parse returns the name and the public key in an entry below Prefix. The key is "" if the entry is
// not valid, so such an entry admits nobody.
func parse(e kv.Entry) (name, key string) {
	name = strings.TrimPrefix(e.Key, Prefix)

	var r record
	if json.Unmarshal(e.Value, &r) != nil || checkName(name) != nil {
		return name, ""
	}
	if _, err := clusterkey.CurveBytes(r.Key); err != nil {
		return name, ""
	}
	return name, r.Key
}

// Report is what one node knows about clients.
type Report struct {
	ServerKey   string            `json:"server_key"`  // "" without a cluster key
	Settings    []string          `json:"settings"`    // the names in the node's own settings
	Added       map[string]string `json:"added"`       // the node's copy of the list: public keys by name
	Connections map[string]int    `json:"connections"` // by name
}

// List is a node's copy of the list. It implements transport.Clients. The zero value is an empty list.
type List struct {
	current atomic.Pointer[snapshot]
	loaded  atomic.Bool
}

// snapshot is the list at one revision. It is not modified.
type snapshot struct {
	keys  map[string]string // in Z85, by name
	names map[string]string // by the bytes of the key
}

// NameOf returns the name of the client that has a public key, or "".
func (l *List) NameOf(key []byte) string {
	if s := l.current.Load(); s != nil {
		return s.names[string(key)]
	}
	return ""
}

// IsLoaded reports whether the copy has been up to date since Run began.
func (l *List) IsLoaded() bool { return l.loaded.Load() }

// Keys returns the public keys of the clients, by name. The caller must not modify the result.
func (l *List) Keys() map[string]string {
	if s := l.current.Load(); s != nil {
		return s.keys
	}
	return nil
}

// Run keeps the copy up to date, and blocks until ctx ends. It begins with the node's stored state, so
// that a node which starts without a majority admits the clients that it knew.
func (l *List) Run(ctx context.Context, store *kv.Store) {
	var following sync.WaitGroup
	stored, cancel := context.WithCancel(ctx)
	following.Go(func() { l.follow(stored, store.Stale(), false) })

	for backoff := newBackoff(); ; {
		if _, err := store.Get(ctx, Prefix); err == nil || errors.Is(err, kv.ErrNotFound) || !backoff.Sleep(ctx) {
			break
		}
	}
	cancel()
	following.Wait()

	l.follow(ctx, store.Stale(), true)
}

func newBackoff() retry.Backoff { return retry.Backoff{Min: 50 * time.Millisecond, Max: time.Second} }

// follow copies the list from store until ctx ends. The argument current says that the store has
// caught up with the cluster.
func (l *List) follow(ctx context.Context, store *kv.Store, current bool) {
	for backoff := newBackoff(); ctx.Err() == nil; backoff.Sleep(ctx) {
		keys := map[string]string{}
		for change, err := range store.Watch(ctx, Prefix, 0) {
			if err != nil { // the node has no state yet
				break
			}

			switch name, key := parse(change.Entry); {
			case change.Kind == kv.Resync:
				clear(keys)
				continue
			case key != "":
				keys[name] = key
			default:
				delete(keys, name)
			}
			if change.Kind == kv.Synced || change.Last && !change.Existing {
				l.store(keys)
				l.loaded.Store(current)
			}
		}
	}
}

// store replaces the copy. If two names have the same key, the first in alphabetical order gets it.
func (l *List) store(keys map[string]string) {
	s := &snapshot{keys: maps.Clone(keys), names: make(map[string]string, len(keys))}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(keys))) {
		key, _ := clusterkey.CurveBytes(keys[name]) // parse has checked it
		s.names[string(key)] = name
	}
	l.current.Store(s)
}
