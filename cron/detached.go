package cron

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/api/detach"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/transport"
)

// A call is detached if another node runs it and has registered it; see package detach. Such a call
// outlives its leader and its connection, and the job's present leader waits for its result.

// detachable returns the identity of the call for a fire time. Its token is 0 for a stand-in.
func (l *leader) detachable(fireTime time.Time) detach.Call {
	call := detach.Call{Group: l.store.key, FireTime: fireTime}
	if l.store.holder != nil {
		_, _, call.Token, _ = l.store.holder.Fence()
	}
	return call
}

// header returns the header of the call for a fire time.
func (l *leader) header(fireTime time.Time) transport.Header {
	header := transport.Header{
		transport.ContentType: "application/json",
		FireTime:              fireTime.Format(time.RFC3339),
	}
	if text := l.detachable(fireTime).Encode(); text != "" && !l.isStandIn() {
		header[detach.Header] = text
	}
	return header
}

// allRegistered reports whether other nodes have registered all calls in progress.
func (l *leader) allRegistered() bool {
	for _, fireTime := range l.active {
		if !l.detachable(fireTime).Running(l.calls, l.store.keys) {
			return false
		}
	}
	return true
}

// awaitDetached blocks until no node runs the call for a fire time without its caller, or ctx ends.
func (l *leader) awaitDetached(ctx context.Context, fireTime time.Time) (detach.State, error) {
	for {
		state, err := l.detachable(fireTime).Await(ctx, l.store.keys)
		if err == nil {
			return state, nil
		}
		if !wakeup.Sleep(ctx, retryDelay) {
			return state, context.Cause(ctx)
		}
	}
}

// recoverReply returns the result of a call whose connection has broken with the error lost. If
// there is no result, it returns reply and lost unchanged.
func (l *leader) recoverReply(ctx context.Context, fireTime time.Time, reply transport.Message, lost error) (transport.Message, error) {
	state, err := l.awaitDetached(ctx, fireTime)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return reply, &outcome.Error{Err: transport.ErrTimedOut, Outcome: outcome.Unknown}
	case err != nil, state.Ended.IsZero(), state.Interrupted:
		return reply, lost
	case state.Error != "":
		return reply, &outcome.Error{Err: &transport.RemoteError{Text: state.Error}, Outcome: outcome.Done}
	}
	return transport.Message{Peer: state.Node, Body: []byte(state.Result)}, nil
}

// adopt waits for a call that a former leader has begun. ok is false if the call is to be repeated.
func (l *leader) adopt(run Run) (end callEnd, ok bool) {
	ctx, cancel := context.WithTimeout(l.calls, l.timeLimit)
	defer cancel()
	state, err := l.awaitDetached(ctx, run.FireTime)

	end = callEnd{Run: run, sent: true, remote: true}
	end.Node = state.Node
	switch {
	case err != nil && l.calls.Err() != nil:
		end.canceled = true
	case err != nil:
		end.Error = fmt.Sprintf("unknown: the call has exceeded its time limit of %v", l.timeLimit)
	case l.atLeastOnce && (state.Ended.IsZero() || state.Interrupted):
		return end, false
	case state.Ended.IsZero():
		end.Error = "unknown: the node that ran the function has stopped, or its reply was lost"
	default:
		end.Started, end.Ended = state.Started, state.Ended
		end.Result, end.Error = state.Result, state.Error
	}
	return end, true
}
