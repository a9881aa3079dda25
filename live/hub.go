package live

import (
	"context"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

const (
	keyPrefix    = "live/"
	maxNameBytes = 128
)

// Hub publishes events and serves streams. Use [New] to create one. It is safe for concurrent use.
type Hub struct {
	name, key string
	store     *kv.Store
	codec     kv.Codec[[]record]
	feed      *feed
	reports   *reporter
	servers   servers
}

// Option is an option of [New].
type Option func(*options)

type options struct {
	codec kv.Codec[[]record]
}

// Encrypt encrypts the topics, names and data of events before they are stored, as [kv.Encrypted]
// does. All replicas need the keyring. To rotate it, first deploy the new key as the second key,
// then deploy it as the first key, and then remove the old key. You need not call
// [kv.Store.Reencrypt] for events. It skips the hub's key, and returns an error for it.
//
// A replica that cannot decrypt an event logs a warning and ends its streams, which then reload.
// That also happens during the deploy that adds or removes this option.
func Encrypt(keyring *kv.Keyring) Option {
	return func(o *options) { o.codec = encryptedCodec{kv.Encrypted[[]record](keyring, recordCodec{})} }
}

// New returns a hub that works until the node ends. Call it once for each name, and keep the hub.
// Hubs with the same name share their events, on all nodes and observers. The name has 1 to 128
// bytes of UTF-8, and appears in a key and in logs.
//
// New does not block, and the node need not be ready. Its errors match [kv.ErrInvalid].
func New(node *kith.Node, name string, opts ...Option) (*Hub, error) {
	o := options{codec: recordCodec{}}
	for _, apply := range opts {
		if apply != nil {
			apply(&o)
		}
	}
	if err := checkHub(node, name, o.codec); err != nil {
		return nil, outcome.With("create hub", name, err, outcome.NotDone)
	}

	h := &Hub{
		name:    name,
		key:     keyPrefix + name,
		store:   node.KV(),
		codec:   o.codec,
		reports: newReporter(node.Logger(), name),
	}
	h.feed = &feed{node: node, key: h.key, codec: h.codec, reports: h.reports}

	node.AddWarnings(h.reports.warnings)
	go h.feed.run(node.Context())
	return h, nil
}

func checkHub(node *kith.Node, name string, codec kv.Codec[[]record]) error {
	if node == nil {
		return fmt.Errorf("%w: the node is nil", kv.ErrInvalid)
	}
	if name == "" || len(name) > maxNameBytes || !utf8.ValidString(name) {
		return fmt.Errorf("%w: the name must have 1 to %d bytes of UTF-8", kv.ErrInvalid, maxNameBytes)
	}

	_, err := codec.Encode(nil) // fails for an empty keyring
	return err
}

// Publish sends all of the events, in order, or none of them. Without events, it does nothing.
//
// It blocks until a majority has stored them, or until ctx or the node ends, and does not wait for
// browsers. It fails as [kv.Store.Set] does. After an unknown outcome, a retry may publish the
// events twice. An invalid event gives [kv.ErrInvalid] at once, and more than [MaxEvents] or
// [MaxBytes] give [kv.ErrTooLarge].
func (h *Hub) Publish(ctx context.Context, events ...Event) error {
	if len(events) == 0 {
		return nil
	}
	return h.write(ctx, "publish", eventRecords(events))
}

// Commit is [kv.Store.Commit] that also publishes the events if the transaction's conditions hold.
// The writes and the events are one change, so a crash cannot separate them. If a condition does
// not hold, there is no error: the result's Succeeded is false, and nothing is published.
//
// The events have the limits of [Hub.Publish]. They count as one more operation of the transaction,
// which the result omits. Commit does not modify txn.
func (h *Hub) Commit(ctx context.Context, txn *kv.Transaction, events ...Event) (kv.TxnResult, error) {
	if txn == nil || len(events) == 0 {
		return h.store.Commit(ctx, txn)
	}

	value, err := h.codec.Encode(eventRecords(events))
	if err != nil {
		return kv.TxnResult{}, outcome.With("commit", h.name, err, outcome.NotDone)
	}

	result, err := h.store.Commit(ctx, txn.Clone().Then(kv.OpSet(h.key, value)))
	if result.Succeeded {
		result.Results = result.Results[:len(result.Results)-1]
	}
	return result, err
}

// Disconnect ends the streams that have one of the topics, on all replicas, before any later event.
// Their browsers reconnect, so your handler checks their access again. A browser that it admits at
// once misses nothing. A browser that was away, or has missed a second Disconnect, gets "reload", so
// a user whose rights return reads no event from the time without them.
//
// Call it after you have ended a session or changed a user's rights, in either direction. It is a
// write: it blocks and fails as [Hub.Publish] does, so do not let anonymous requests cause it. A retry
// is harmless.
//
// It also works if the cluster's quota is full. All of the hub's streams may then end and reload.
func (h *Hub) Disconnect(ctx context.Context, topics ...string) error {
	if len(topics) == 0 {
		return nil
	}

	err := h.write(ctx, "disconnect", []record{{kind: disconnectRecord, Topics: topics}})
	if errors.Is(err, kv.ErrQuota) {
		_, err = h.store.Set(ctx, h.key, nil) // an empty value needs no room, and ends all streams
		return outcome.With("disconnect", h.name, err, outcome.NotDone)
	}
	return err
}

// write stores records as the next value of the hub's key.
func (h *Hub) write(ctx context.Context, op string, records []record) error {
	value, err := h.codec.Encode(records)
	if err == nil {
		_, err = h.store.Set(ctx, h.key, value)
	}
	return outcome.With(op, h.name, err, outcome.NotDone)
}
