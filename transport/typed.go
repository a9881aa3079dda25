package transport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/base/outcome"
)

// ErrEncoding means that a typed call cannot encode its request or cannot decode the reply. In the
// first case, nothing was sent. In the second case, the handler has run.
var ErrEncoding = errors.New("kith: invalid JSON")

// CodeBadRequest is the code of the *RemoteError with which a [TypedHandler] refuses a request that
// it cannot decode. The handler's function has not run.
const CodeBadRequest = "bad request"

// CallFunc sends a body to the handler that a name selects. For kith's Node.Call, the name is a
// subject. For the method Call of a set of shards, it is a key.
type CallFunc func(ctx context.Context, name string, body []byte, opts ...CallOption) (Message, error)

// RequestFunc sends a body to the handler of a peer. kith's Node.Request is a RequestFunc.
type RequestFunc func(ctx context.Context, peer, subject string, body []byte, opts ...CallOption) (Message, error)

// TypedHandler returns a handler that decodes each request from JSON, calls fn, and encodes the
// result as JSON. So shells, schedules and other languages can call it, too.
//
// An empty body is the zero Request. Unknown fields are ignored, so that callers can be upgraded
// first. A body that cannot be decoded is refused with the code [CodeBadRequest]. Errors of fn reach
// the caller like the errors of any [Handler]. fn finds the caller and the headers with [MessageOf].
//
// A reply that JSON would change, by the rule of kv.JSON, is an error too. Its outcome is done, because
// fn has run.
func TypedHandler[Request, Reply any](fn func(context.Context, Request) (Reply, error)) Handler {
	if fn == nil {
		return nil // Handle rejects it
	}

	return func(ctx context.Context, m Message) (Message, error) {
		request, err := decodeJSON[Request](m.Body)
		if err != nil {
			return Message{}, Coded(CodeBadRequest, fmt.Errorf("the request cannot be decoded: %w", err))
		}

		reply, err := fn(context.WithValue(ctx, messageKey{}, m), request)
		if err != nil {
			return Message{}, err
		}

		body, err := lossless.Encode(lossless.Sent, "reply", &reply)
		if err != nil {
			return Message{}, fmt.Errorf("the reply cannot be encoded: %w", err)
		}
		return Message{Body: body.Data}, nil
	}
}

// messageKey is the key of the request in the context of a typed handler.
type messageKey struct{}

// MessageOf returns the request that the function of a [TypedHandler] is handling with ctx. For
// other contexts it returns the zero Message.
func MessageOf(ctx context.Context) Message {
	m, _ := ctx.Value(messageKey{}).(Message)
	return m
}

// TypedCall encodes request as JSON, sends it with call, and decodes the reply. An empty reply is
// the zero Reply. A request that JSON would change, by the rule of kv.JSON, is not sent. It may have
// parts that only the handler's type can decode.
//
//	sum, err := transport.TypedCall[int](ctx, node.Call, "sum", []int{1, 2})
//
// It blocks and fails as call does, and with [ErrEncoding].
func TypedCall[Reply, Request any](ctx context.Context, call CallFunc, name string, request Request, opts ...CallOption) (Reply, error) {
	return exchangeJSON[Reply]("call", name, request, func(body []byte) (Message, error) {
		return call(ctx, name, body, opts...)
	})
}

// TypedRequest is [TypedCall] for the handler of one peer.
//
//	sum, err := transport.TypedRequest[int](ctx, node.Request, "bravo", "sum", []int{1, 2})
func TypedRequest[Reply, Request any](ctx context.Context, send RequestFunc, peer, subject string, request Request, opts ...CallOption) (Reply, error) {
	return exchangeJSON[Reply]("request", subject, request, func(body []byte) (Message, error) {
		return send(ctx, peer, subject, body, opts...)
	})
}

// exchangeJSON sends an encoded request and decodes its reply. op and name are for errors.
func exchangeJSON[Reply, Request any](op, name string, request Request, send func([]byte) (Message, error)) (Reply, error) {
	var none Reply
	body, err := lossless.Encode(lossless.Sent, "request", &request)
	if err != nil {
		err = fmt.Errorf("%w: the request cannot be encoded: %w", ErrEncoding, err)
		return none, &outcome.Error{Op: op, Name: name, Outcome: outcome.NotDone, Err: err}
	}

	m, err := send(body.Data)
	if err != nil {
		return none, err
	}

	reply, err := decodeJSON[Reply](m.Body)
	if err != nil {
		err = fmt.Errorf("%w: the reply of %s cannot be decoded: %w", ErrEncoding, m.Peer, err)
		return none, &outcome.Error{Op: op, Name: name, Outcome: outcome.Done, Err: err}
	}
	return reply, nil
}

// decodeJSON decodes a body, which may be empty.
func decodeJSON[T any](body []byte) (value T, err error) {
	if len(body) > 0 {
		err = json.Unmarshal(body, &value)
	}
	return value, err
}
