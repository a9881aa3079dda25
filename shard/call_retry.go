package shard

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/transport"
)

// ErrForgotten is returned by [Do], with an unknown outcome, if the shard has had so many requests
// since the first attempt that it may have dropped the request's ID. The event was not applied again.
// See [KeepRequests].
var ErrForgotten = journal.ErrForgotten

// ErrNoResult is returned by [Do] and [Machine.Do] with the outcome done: the event has taken effect
// once, but there is no result. Either JSON would change the result, or the request is a repetition
// and its result was dropped to make room (see [KeepRequests]).
var ErrNoResult = journal.ErrNoResult

const (
	// firstAttemptTime is how long Do waits for an owner that is silent. The time doubles with each
	// attempt.
	firstAttemptTime = 2 * time.Second

	minAttemptPause, maxAttemptPause = 5 * time.Millisecond, time.Second
)

// DoOption is an option of [Do] and [Machine.Do].
type DoOption struct{ id string }

// RequestID identifies an event, with 1 to 128 bytes of UTF-8 without control characters. While the
// shard keeps the ID (see [KeepRequests]), a call that repeats it with the same key gets the first
// result, even from a later owner, and even if the call has a different event. The same ID with
// another key is a new request. A request with an empty key, or from [Machine.Do], matches its ID
// with any key. An event that was not done does not use up its ID.
func RequestID(id string) DoOption { return DoOption{id} }

// requestID returns "" if the options have no ID.
func requestID(options []DoOption) (string, error) {
	if len(options) == 0 {
		return "", nil
	}
	id := options[len(options)-1].id
	return id, journal.CheckID(id)
}

// Sender delivers the attempts of [Do] to a shard. It is a [*Set], a [Target], or a
// client.ShardCaller.
type Sender interface {
	// Send blocks and fails as [Set.Call] does. The body of the reply is the JSON of the result.
	Send(ctx context.Context, r Request) (transport.Message, error)
}

// Request is one attempt of [Do].
type Request struct {
	// Key selects the shard, and ID is the [RequestID].
	Key, ID string
	// First is when the first attempt with an unknown outcome began, zero if there was none.
	First time.Time
	// Header is for middleware, and may be nil.
	Header transport.Header
	// Event is the JSON of the event or, for [Read], "?NAME " and the JSON of the query.
	Event []byte
}

// Send implements [Sender]. Applications call [Do].
func (s *Set) Send(ctx context.Context, r Request) (transport.Message, error) {
	return s.At(s.Of(r.Key)).Send(ctx, r)
}

// Send implements [Sender]. Applications call [Do].
func (t Target) Send(ctx context.Context, r Request) (transport.Message, error) {
	c := call{set: t.set, index: t.index, key: r.Key, once: &journal.Request{ID: r.ID, First: r.First}}
	if err := journal.CheckID(r.ID); err != nil {
		return transport.Message{}, c.failed(err)
	}
	return c.do(ctx, r.Event, []transport.CallOption{transport.WithHeader(r.Header)})
}

// Do sends an event to the [Machine] of the key's shard, and returns its result. If it returns nil,
// the event has taken effect exactly once, and otherwise at most once.
//
//	holder, err := shard.Do[string](ctx, seats, "12A", Booking{Seat: "12A", Customer: "alice"})
//
// When an owner fails or is silent, Do sends the event again with the same request ID, which is
// random unless you pass a [RequestID]. Middleware sees each attempt. Do blocks until it has the
// result, or until ctx ends, but for at most a minute.
//
// The outcome of an error is unknown if the outcome of any attempt was unknown. Errors:
//   - [ErrInvalid]: the owner does not know a field of the event, its function has panicked on the
//     event, or the owner has not called [Machine.Serve].
//   - [ErrNoOwner].
//   - transport.ErrEncoding, done: the result does not fit Result. Unknown fields are ignored.
//   - [ErrForgotten], [ErrNoResult], kv.ErrTooLarge, kv.ErrQuota, and the errors of [Set.Call].
func Do[Result, Event any](ctx context.Context, to Sender, key string, event Event, options ...DoOption) (result Result, err error) {
	r := Request{Key: key}
	if r.ID, err = requestID(options); err == nil {
		r.Event, _, err = journal.EncodeEvent(event)
	}
	if err != nil {
		return result, notDone(callOp, key, err)
	}
	if r.ID == "" {
		r.ID = rand.Text()
	}

	reply, err := sendUntilKnown(ctx, to, r)
	if err != nil {
		return result, err
	}
	result, err = decodeResult[Result](reply.Body)
	return result, outcome.With(callOp, key, err, outcome.Done)
}

// sendUntilKnown makes the attempts of Do.
func sendUntilKnown(ctx context.Context, to Sender, r Request) (transport.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, journal.RetryTime)
	defer cancel()

	backoff := retry.Backoff{Min: minAttemptPause, Max: maxAttemptPause}
	var previous error
	for limit := firstAttemptTime; ; {
		began := time.Now()
		attempt, cancel := context.WithTimeout(ctx, limit)
		reply, err := to.Send(attempt, r)
		cancel()

		if outcome.Of(err) == outcome.Unknown {
			if r.First.IsZero() {
				r.First = began
			}
			limit = max(limit, 2*time.Since(began))
		}

		if !isTemporary(err) || !backoff.Sleep(ctx) {
			if !r.First.IsZero() {
				err = outcome.AtLeast(err, outcome.Unknown)
			}
			if isTemporary(err) && !errors.Is(err, ErrNoOwner) && errors.Is(previous, ErrNoOwner) {
				err = fmt.Errorf("%w; before that: %v", err, previous) // the last attempt can be too short for an answer
			}
			return reply, err
		}
		previous = err
	}
}

// isTemporary reports whether another attempt of Do may succeed.
func isTemporary(err error) bool {
	if o := outcome.Of(err); o != outcome.NotDone {
		return o == outcome.Unknown && !errors.Is(err, ErrForgotten)
	}

	temporary := []error{ErrNoOwner, context.DeadlineExceeded, transport.ErrTimedOut, outcome.ErrOverloaded, outcome.ErrNoQuorum}
	return slices.ContainsFunc(temporary, func(target error) bool { return errors.Is(err, target) })
}

func decodeResult[Result any](data []byte) (result Result, err error) {
	if err = json.Unmarshal(data, &result); err != nil {
		err = fmt.Errorf("%w: the event is applied, but its result cannot be decoded: %w", transport.ErrEncoding, err)
	}
	return result, err
}
