package client

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
	"time"

	"github.com/kith-go/kith/kv"
)

// KeyChange is one event of the stream of /watches, which is named after its Kind. Its fields
// mean the same as those of [kv.Change].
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

// change returns k as package kv has it, false for a kind that this release does not know.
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

// WaitChange waits until the key, lock, group or event of that name is no longer at the revision,
// like [kv.Store.WaitChange]. It blocks until ctx ends.
func (c *Client) WaitChange(ctx context.Context, name string, at kv.Revision) (kv.Revision, error) {
	r := request{
		op:    "wait",
		name:  name,
		path:  namePath("/watches/", name),
		query: url.Values{"rev": {format(at)}},
		wait:  true,
	}
	return c.revision(ctx, r)
}

// Watch returns the changes of all keys with the prefix, like [kv.Store.Watch]: first the present
// keys, or, if after is not 0, the changes after that revision. It does not connect again after an
// error; to continue, pass the revision of the last change whose field Last was set. It ends like
// [Client.WatchNodes].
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
	r.query.Set("after", format(after))
	return readStream(ctx, c, r, decodeChange)
}

// decodeChange decodes an event of a stream of keys.
func decodeChange(_, data string) (change kv.Change, known bool, err error) {
	k, ok := scanChange(data)
	if !ok {
		var unusual KeyChange // escapes to the heap
		if err := json.Unmarshal([]byte(data), &unusual); err != nil {
			return kv.Change{}, false, err
		}
		k = unusual
	}

	change, known = k.change()
	return change, known, nil
}
