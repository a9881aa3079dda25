package transport

import (
	"context"
	"errors"

	"github.com/kith-go/kith/internal/base/outcome"
)

// Call sends a request to a node that handles the subject and returns its reply. Message.Peer is
// the node's name, also if the handler has failed.
//
// It chooses the handler with the lowest [Priority]. Among equal handlers it prefers this node, and
// then the peer with the fewest requests from this node in progress. It asks the next node only if
// the previous node certainly did not run the request: the peer cannot be reached, is overloaded or
// has removed the handler. With [Idempotent] it also retries requests whose outcome is unknown; if
// no later attempt runs, it returns the error of the last attempt that may have run. With
// [LeaderOf], only the leader of a group is asked. With [Nearest], distance counts before load.
//
// It blocks until the reply arrives or ctx ends. If no node handles the subject, it fails with
// ErrNoHandler. Before that it waits up to a second for peers that are not connected, unless
// [FailFast] is set. Peers learn of a new handler within about a round trip. Call also has the
// errors of Request.
//
// In a fleet, this node asks the hubs for the handlers, so the first call of a subject takes a tenth
// of a second to fail with ErrNoHandler. Among equal handlers, Call prefers nodes to which it has a
// connection, and connects to further nodes in the background.
func (m *Messenger) Call(ctx context.Context, subject string, body []byte, opts ...CallOption) (Message, error) {
	o := applyOptions(opts)
	request := Message{Subject: subject, Header: o.header, Body: body}

	var reply Message
	err := m.checkMessage(request)
	switch {
	case err != nil:
	case o.leaderOf != "":
		reply, err = m.callLeader(ctx, request, o)
	default:
		reply, err = m.callAny(ctx, request, o)
	}
	return reply, outcome.With("call", subject, err, outcome.NotDone)
}

// callAny sends a request to one handler after the other until one has run it.
func (m *Messenger) callAny(ctx context.Context, request Message, o callOptions) (Message, error) {
	s := search{m: m, subject: request.Subject, options: o, begun: m.uptime()}

	var result callResult
	for {
		peer, err := s.next(ctx)
		if err != nil {
			if len(s.asked) == 0 {
				return m.failWithoutNode(ctx, request, err)
			}
			return result.reply, result.err // an attempt's error is more informative than the search's
		}

		reply, err := m.request(ctx, peer, request, sendOptions{failFast: true})
		result.add(reply, err)
		if !o.mayRetry(err) {
			return result.reply, result.err
		}
		s.asked = append(s.asked, peer)
	}
}

// failWithoutNode ends a call that has found no node to ask. It passes through the middleware with
// the peer "", so that logs and traces have the failure.
func (m *Messenger) failWithoutNode(ctx context.Context, request Message, err error) (Message, error) {
	return m.intercept(ctx, "", request, func(context.Context, string, Message) (Message, error) {
		return Message{}, outcome.With("call", request.Subject, err, outcome.NotDone)
	})
}

// callResult is the result of all attempts of a call.
type callResult struct {
	reply Message
	err   error
}

// add records the result of an attempt. If an earlier attempt may have run, add keeps that result
// instead of the result of an attempt that certainly did not run.
func (r *callResult) add(reply Message, err error) {
	if errors.Is(r.err, outcome.ErrUnknown) && isNotDone(err) {
		return
	}
	r.reply, r.err = reply, err
}

// mayRetry reports whether another node may run a request that ended with err.
func (o callOptions) mayRetry(err error) bool {
	if err == nil || errors.Is(err, ErrTooLarge) || errors.Is(err, ErrClosed) || errors.Is(err, ErrTimedOut) {
		return false
	}
	switch outcome.Of(err) {
	case outcome.NotDone:
		return true
	case outcome.Unknown:
		remote, ok := errors.AsType[*RemoteError](err)
		return o.idempotent && !(ok && remote.Code == codePanic)
	}
	return false
}
