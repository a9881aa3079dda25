package shard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/transport"
)

// HandleRead makes a machine answer the calls of [Read] with this name. Call it before
// [Machine.Serve]. It does not block. A second call with the same name replaces the function.
//
// fn runs like the function passed to [Machine.Read], and must not change the state. Its reply may
// point into the state. Query and Reply have the rules of events and results. The name has 1 to 128
// bytes without spaces. Otherwise HandleRead fails with [ErrInvalid].
func HandleRead[State, Event, Result, Query, Reply any](m *Machine[State, Event, Result], name string, fn func(state *State, query Query) Reply) error {
	const op = "handle read"
	if m == nil || fn == nil {
		return notDone(op, name, fmt.Errorf("%w: the machine or the function is nil", ErrInvalid))
	}
	return notDone(op, name, journal.HandleRead(m.journal, name, fn))
}

// Read asks the [Machine] of the key's shard for a part of its state; see [HandleRead]. The reply
// reflects all events that were acknowledged before the call. Read writes nothing, and an owner
// never mistakes it for an event, whatever release the owner runs.
//
//	holder, err := shard.Read[string](ctx, seats, "12A", "holder", "12A")
//
// Read blocks and retries as [Do] does. Every error has the outcome NotDone. Errors:
//   - [ErrInvalid]: the owner has no read with this name, does not know a field of the query, its
//     function has panicked, or JSON would change the query or the reply.
//   - transport.ErrEncoding: the reply does not fit Reply. Unknown fields are ignored.
//   - the errors of [Set.Call].
func Read[Reply, Query any](ctx context.Context, to Sender, key, name string, query Query) (reply Reply, _ error) {
	const op = "read shard"
	body, err := journal.EncodeRead(name, query)
	if err != nil {
		return reply, notDone(op, key, err)
	}

	// Only machines get calls with a request ID. They do not store the ID of a read.
	m, err := sendUntilKnown(ctx, to, Request{Key: key, ID: "read", Event: body})
	if e, ok := errors.AsType[*outcome.Error](err); ok {
		return reply, &outcome.Error{Op: op, Name: e.Name, Err: e.Err, Hint: e.Hint, Outcome: outcome.NotDone}
	}

	if err == nil {
		if err = json.Unmarshal(m.Body, &reply); err != nil {
			err = fmt.Errorf("%w: decode the reply: %w", transport.ErrEncoding, err)
		}
	}
	return reply, notDone(op, key, err)
}
