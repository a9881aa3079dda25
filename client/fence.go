package client

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/kv"
)

// Fenced changes keys only while locks, memberships or shards are held, as [kv.IfHeld] does on a
// node. [Client.IfHeld] returns one. It is safe for concurrent use.
//
// The cluster checks the fences when it commits a change. If one does not hold, the error matches
// [kv.ErrNotHeld] and nothing was changed. If the holder's context has ended, the error can also be
// its cause. Changes through a nil or zero Fenced fail with [kv.ErrInvalid].
type Fenced struct {
	c      *Client
	fences []string
	err    error // set if a holder is invalid
}

// IfHeld returns a writer whose changes take effect only while h, and all of more, are held:
//
//	_, err := c.IfHeld(held).Set(ctx, "schema", value, client.WriteOptions{})
//
// A holder is a [Held], a [Member] that must lead its group, the result of [Member.First], a
// [*Shard], or any other [kv.Holder]. If one is nil or a zero value, every change fails with
// [kv.ErrInvalid]. IfHeld does not block.
func (c *Client) IfHeld(h kv.Holder, more ...kv.Holder) *Fenced {
	f := &Fenced{c: c}
	for _, holder := range append([]kv.Holder{h}, more...) {
		text, err := FormatFence(holder)
		if err != nil {
			return &Fenced{c: c, err: err}
		}
		f.fences = append(f.fences, text)
	}
	return f
}

// Set is [Client.Set] with the fences.
func (f *Fenced) Set(ctx context.Context, key string, value []byte, o WriteOptions) (kv.Revision, error) {
	return f.client().revision(ctx, f.fence(o.set(key, value)))
}

// Add is [Client.Add] with the fences.
func (f *Fenced) Add(ctx context.Context, key string, delta int64, o AddOptions) (kv.AddResult, error) {
	return f.client().add(ctx, f.fence(o.add(key, delta)))
}

// Delete is [Client.Delete] with the fences.
func (f *Fenced) Delete(ctx context.Context, key string, o WriteOptions) (kv.Revision, error) {
	return f.client().revision(ctx, f.fence(o.delete(key)))
}

// DeletePrefix is [Client.DeletePrefix] with the fences.
func (f *Fenced) DeletePrefix(ctx context.Context, prefix string) (int, kv.Revision, error) {
	return f.client().deletePrefix(ctx, f.fence(deletePrefixRequest(prefix)))
}

// Commit is [Client.Commit] with the fences. They guard both branches: if one does not hold,
// neither Then nor Else is applied. To choose the branch by a fence, use the condition [IfHeld].
func (f *Fenced) Commit(ctx context.Context, t Txn) (TxnResult, error) {
	return f.client().commit(ctx, f.fence(txnRequest(t)))
}

// client returns nil for a nil or zero Fenced, whose requests fail before they need a client.
func (f *Fenced) client() *Client {
	if f == nil {
		return nil
	}
	return f.c
}

func (f *Fenced) fence(r request) request {
	switch {
	case f.client() == nil:
		r.err = fmt.Errorf("%w: the Fenced is nil or zero: create it with Client.IfHeld", kv.ErrInvalid)
	case f.err != nil:
		r.err = f.err
	default:
		r.query[httpwire.FenceParameter] = f.fences
	}
	return r
}

// IfHeld returns the condition of a transaction that h is held, like [kv.IfHeld]. If h is nil or a
// zero value, the agent rejects the transaction with [kv.ErrInvalid].
func IfHeld(h kv.Holder) TxnCondition {
	text, _ := FormatFence(h) // agents reject an empty fence
	return TxnCondition{Held: &text}
}

// FormatFence returns the text that identifies h in the HTTP API and for the flag --fence, such
// as "lock:backup:17". The error matches [kv.ErrInvalid] if h is nil or a zero value.
func FormatFence(h kv.Holder) (string, error) {
	text, err := httpwire.FormatFence(h)
	if err != nil {
		return "", fmt.Errorf("%w: %w", kv.ErrInvalid, err)
	}
	return text, nil
}

// ParseFence returns the holder that the text of [FormatFence] identifies, so that one process can
// write under the lock of another. The error matches [kv.ErrInvalid].
func ParseFence(text string) (kv.Holder, error) {
	f, err := httpwire.ParseFence(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", kv.ErrInvalid, err)
	}
	return f, nil
}
