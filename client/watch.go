package client

import (
	"context"
	"encoding/json/v2"
	"iter"
	"net/http"
	"net/url"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/kv"
)

// KeyChange is one event of the stream of /watches, which is named after its Kind. Its fields
// mean the same as in [kv.Change].
type KeyChange struct {
	// Kind is a word of [kv.Kind]: written, deleted, expired, resync or synced.
	Kind string `json:"kind"`
	// Key is the name of the key, "" for resync and synced.
	Key string `json:"key,omitempty"`
	// Value is the new value of a written key, nil otherwise.
	Value *Value `json:"value,omitempty"`
	// Revision is the revision of the change.
	Revision kv.Revision `json:"revision"`
	// Created is the revision at which the key was created.
	Created kv.Revision `json:"created,omitzero"`
	// Previous is the revision that the key had before, 0 if it did not exist.
	Previous kv.Revision `json:"previous,omitzero"`
	// TTL is the time until the key expires, 0 if it does not.
	TTL Millis `json:"ttl_ms,omitzero"`
	// Ephemeral reports whether the key ends with a session.
	Ephemeral bool `json:"ephemeral,omitempty"`
	// Existing marks a key that existed when the watch began or resynchronised.
	Existing bool `json:"existing,omitempty"`
	// Last marks the last change of a revision: a watch can resume after it.
	Last bool `json:"last,omitempty"`
}

// NewKeyChange returns c as the API encodes it.
func NewKeyChange(c kv.Change) KeyChange {
	k := KeyChange{
		Kind:      c.Kind.String(),
		Key:       c.Key,
		Revision:  c.Revision,
		Created:   c.Created,
		Previous:  c.Previous,
		TTL:       Millis(c.TTL),
		Ephemeral: c.Ephemeral,
		Existing:  c.Existing,
		Last:      c.Last,
	}

	if c.Kind == kv.Written {
		k.Value = (*Value)(&c.Value)
	}
	return k
}

// change converts k to a kv.Change. It returns false for a kind that this release does not know.
func (k KeyChange) change() (kv.Change, bool) {
	c := kv.Change{Previous: k.Previous, Existing: k.Existing, Last: k.Last}
	c.Key, c.Revision, c.Created, c.TTL, c.Ephemeral = k.Key, k.Revision, k.Created, time.Duration(k.TTL), k.Ephemeral
	if k.Value != nil {
		c.Value = *k.Value
	}

	for c.Kind = kv.Written; c.Kind <= kv.Synced; c.Kind++ {
		if c.Kind.String() == k.Kind {
			return c, true
		}
	}
	return kv.Change{}, false
}

// Fire fires the event and returns its new revision. If ifRevision is not 0, the event must be at
// that revision.
func (c *Client) Fire(ctx context.Context, name string, ifRevision kv.Revision) (kv.Revision, error) {
	return c.revision(ctx, WriteOptions{IfRevision: ifRevision}.write("fire", http.MethodPost, "/watches/", name, nil))
}

// Watch returns the changes of all keys with the prefix, like [kv.Store.Watch]: first the present
// keys, or, if after is not 0, the changes after that revision.
//
// If the client has several addresses and the agent fails, or is silent or stale, the watch
// continues at another one. It neither loses nor repeats a change. If it was interrupted while it
// listed the present keys, it yields a Resync and lists them again.
//
// If no agent is current, the watch yields an error that matches [ErrStale], unless the client is
// from [Client.OnStale] or [Client.Stale]. Continue the loop to resume when an agent has caught up.
// Every other error is the last element, as for [Client.WatchNodes]. To continue after it, pass the
// revision of the last change whose field Last was set.
//
// If a client without an ID has more than eight watches, the further ones share a connection,
// provided that the agent speaks HTTP/2.
func (c *Client) Watch(ctx context.Context, prefix string, after kv.Revision) iter.Seq2[kv.Change, error] {
	r := request{op: "watch", name: prefix, path: "/watches", query: c.reading()}
	r.query.Set("prefix", prefix)
	return c.watchChanges(ctx, r, after)
}

// WatchKey is Watch for one key.
func (c *Client) WatchKey(ctx context.Context, key string, after kv.Revision) iter.Seq2[kv.Change, error] {
	r := request{
		op:    "watch",
		name:  key,
		path:  namePath("/watches/", key),
		query: c.reading(),
	}
	return c.watchChanges(ctx, r, after)
}

func (c *Client) watchChanges(ctx context.Context, r request, after kv.Revision) iter.Seq2[kv.Change, error] {
	r.shareable = true
	return follow(ctx, c, r, decodeChange, func() cursor[kv.Change] { return &changeCursor{after: after} })
}

// unreachedRevision makes an agent begin a watch with a Resync.
const unreachedRevision kv.Revision = 1 << 62

// changeCursor is the position of a watch of keys.
type changeCursor struct {
	after   kv.Revision // the caller has all changes up to this revision
	partial int         // how many changes of the next revision the caller has
	repeats int         // how many of those the current stream has yet to repeat
	resync  bool        // no revision to resume from: the caller's state is partial, or at revision 0
}

func (c *changeCursor) resume(query url.Values) {
	query.Set("after", format(c.after))
	if c.repeats = c.partial; c.resync {
		query.Set("after", format(unreachedRevision))
	}
}

func (c *changeCursor) advance(change kv.Change, yield func(kv.Change) bool) bool {
	switch {
	case change.Kind == kv.Resync:
		change.Previous = c.after
		c.partial, c.repeats, c.resync = 0, 0, true
	case change.Existing:
		c.resync = true
	case c.repeats > 0:
		c.repeats--
		return true
	case change.Last:
		c.after, c.partial, c.resync = change.Revision, 0, change.Revision == 0
	default:
		c.partial++
	}
	return yield(change)
}

// decodeChange decodes an event of a stream of keys.
func decodeChange(_, data string) (change kv.Change, known bool, err error) {
	var k KeyChange
	if err := json.Unmarshal([]byte(data), &k, httpwire.JSON); err != nil {
		return kv.Change{}, false, err
	}

	change, known = k.change()
	return change, known, nil
}
