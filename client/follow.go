package client

import (
	"context"
	"errors"
	"iter"
	"maps"
	"net/url"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
)

// cursor is the position of a stream that can continue at another agent.
type cursor[T any] interface {
	// resume sets the parameters with which the next stream begins.
	resume(query url.Values)
	// advance passes an event to yield, unless the caller has already received it. It returns false
	// if yield returns false.
	advance(event T, yield func(T) bool) bool
}

// follow returns the events of a stream, and reopens the stream after failures, as [Client.Watch]
// describes.
func follow[T any](ctx context.Context, c *Client, r request, decode decoder[T], start func() cursor[T]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		f := follower[T]{c: c, cursor: start(), attempts: c.newAttempts(), yield: yield}
		if err := f.run(ctx, r, decode); err != nil {
			var none T
			yield(none, err)
		}
	}
}

// follower is one loop over the result of [follow].
type follower[T any] struct {
	c        *Client
	cursor   cursor[T]
	attempts *attempts
	yield    func(T, error) bool

	notices  int  // how many times in a row the agent has said that it is stale
	reported bool // the caller has received ErrStale for this outage
}

// run returns why the stream has ended, nil if the caller has ended the loop.
func (f *follower[T]) run(ctx context.Context, r request, decode decoder[T]) error {
	query := url.Values{}
	maps.Copy(query, r.query)

	var from *agent
	r.query, r.outage = query, f.attempts.outage
	r.opened = func(a *agent) { from, f.notices, f.reported = a, 0, false }

	emit := func(event T) bool { return f.yield(event, nil) }
	handle := func(event T) bool { return f.cursor.advance(event, emit) }

	for {
		from = nil
		f.cursor.resume(query)
		began := time.Now()
		err := stream(ctx, f.c, r, decode, handle, f.notified)
		if err == nil || ctx.Err() != nil {
			return err
		}

		if from != nil {
			f.c.leave(from)
		}
		stale, err := f.attempts.failed(err, from != nil, time.Since(began))
		if err != nil {
			return err
		}
		if stale == nil {
			continue
		}
		if !f.report(stale) {
			return nil
		}
		if !f.attempts.pause(ctx) {
			return context.Cause(ctx)
		}
	}
}

// notified handles a notice in which the agent says whether it is stale. With several agents, it
// reports an outage only at the second notice, so that the guard has time to find a better agent.
func (f *follower[T]) notified(stale error) bool {
	if stale == nil {
		f.notices, f.reported = 0, false
		return true
	}

	f.notices++
	return f.notices == 1 && len(f.c.agents) > 1 || f.report(stale)
}

// report yields an error that matches ErrStale, once for each outage, if the caller expects that.
func (f *follower[T]) report(stale error) bool {
	if f.reported || f.c.stale || f.c.onStale != nil {
		return true
	}

	f.reported = true
	var none T
	return f.yield(none, stale)
}

// briefAttempt is how long an attempt must last to count as served.
const briefAttempt = time.Second

// attempts decides whether a long-lived request is sent again after it has failed.
type attempts struct {
	outage  *outage
	agents  int
	patient bool // the caller wants to continue: it has other agents, or is notified of outages

	backoff retry.Backoff
	brief   int  // attempts in a row that an agent accepted and ended at once
	begun   bool // an agent has accepted an attempt
}

func (c *Client) newAttempts() *attempts {
	return &attempts{
		outage:  c.newOutage(),
		agents:  len(c.agents),
		patient: len(c.agents) > 1 || c.onStale != nil,
		backoff: retry.Backoff{Min: 50 * time.Millisecond, Max: time.Second},
	}
}

// failed records an attempt that ended with err. It returns the final error, or nil if the caller
// should try again. If stale is not nil, no agent can serve the request at present, and the caller
// should pause before the next attempt.
//
// The request keeps waiting for agents that lack a majority or are silent. It ends if all agents
// refuse connections.
func (a *attempts) failed(err error, accepted bool, lasted time.Duration) (stale, final error) {
	silent := isSilent(err)
	switch {
	case !a.patient, !otherAgentMayHelp(err) && !errors.Is(err, ErrStreamEnded):
		return nil, err

	case accepted && a.agents == 1 && !silent: // the only agent has ended the request, and may not come back
		return nil, err

	case accepted:
		if a.brief++; lasted >= briefAttempt {
			a.brief = 0
			a.backoff.Reset()
		}
		if a.begun = true; a.brief > a.agents {
			return nil, err
		}
		return nil, nil

	case errors.Is(err, ErrNoQuorum), silent && a.begun:
		stale = asStale(err)
		a.outage.set(stale)
		return stale, nil
	}
	return nil, err
}

// pause waits before the next attempt, and reports false if ctx has ended.
func (a *attempts) pause(ctx context.Context) bool { return a.backoff.Sleep(ctx) }
