package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/wakeup"
)

const (
	// guardInterval is the time between two checks of the agent of a long-lived request.
	guardInterval = 5 * time.Second
	// guardResultAge is how long the result of such a check is reused for other requests.
	guardResultAge = guardInterval - time.Second
	// guardTimeout limits a check. It is long enough for a stale agent to reply with the reason.
	guardTimeout = httpwire.StaleAfter + 500*time.Millisecond
	// returnDelay is how long a request waits for its own agent to recover after an outage. The
	// wait begins when another agent has recovered. If the request's agent is still stale after the
	// wait, the request moves to the other agent.
	returnDelay = 3 * time.Second
)

// outage tracks the periods in which no agent serves a long-lived request with up-to-date state. It
// reports them to [Client.OnStale]. Only one goroutine uses an outage at a time. While the request
// has a guard, only the guard's goroutine uses the outage.
type outage struct {
	notify func(error) // may be nil
	active bool
}

func (c *Client) newOutage() *outage { return &outage{notify: c.onStale} }

// set records whether the request is being served. The argument stale is nil if it is, and
// otherwise says why it is not. When an outage begins or ends, set calls o.notify(stale).
func (o *outage) set(stale error) {
	if was := o.active; was != (stale != nil) {
		if o.active = !was; o.notify != nil {
			o.notify(stale)
		}
	}
}

// guard checks the agent that serves a long-lived request, such as a watch. An agent is current if
// it can answer a linearizable read, and stale otherwise. If the agent is silent or stale and
// another agent is current, the guard ends the request, so that the client repeats it on the other
// agent. Otherwise the request continues. During an outage of the whole cluster no agent is
// current, so the guard ends no request: waiters keep their positions, and workers keep their
// shards.
//
// The checks are linearizable reads, which agents of all releases answer. A nil guard does nothing.
type guard struct {
	notices chan error // the agent's latest notice: an error if it is stale, nil if it is current
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// startGuard guards a request to an agent, until guard.stop is called or ctx ends. It returns nil
// if the request is not long-lived, or if there is neither another agent nor an OnStale function.
func (c *Client) startGuard(ctx context.Context, end context.CancelCauseFunc, to *agent, o *outage) *guard {
	if o == nil || len(c.agents) == 1 && o.notify == nil {
		return nil
	}

	g := &guard{notices: make(chan error, 1)}
	ctx, g.cancel = context.WithCancel(ctx)
	g.running.Go(func() {
		for {
			stale := g.next(ctx, c, to, o)
			if stale != nil && c.shouldLeave(ctx, to, o) {
				end(stale)
				return
			}
			if ctx.Err() != nil {
				return
			}
			o.set(stale)
		}
	})
	return g
}

// next waits for a notice from the agent, or for the next check. It returns an error that says why
// the agent is stale, or nil if the agent is not stale.
func (g *guard) next(ctx context.Context, c *Client, to *agent, o *outage) error {
	pause := guardInterval
	if o.active {
		pause = time.Second // to report the end of the outage soon
	}

	select {
	case <-ctx.Done():
		return nil
	case stale := <-g.notices:
		return stale
	case <-time.After(pause):
	}

	// Keep listening for notices during the check. On a stale agent, the check takes about as long
	// as the interval between two notices. So a notice can arrive before the check fails.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	checked := make(chan error, 1)
	g.running.Go(func() { checked <- c.checkCurrent(ctx, to, min(pause, guardResultAge)) })

	select {
	case stale := <-g.notices:
		return stale
	case err := <-checked:
		if !otherAgentMayHelp(err) { // a refused token, for example, says nothing about the state
			return nil
		}
		return asStale(err)
	}
}

// notify passes on a notice from the agent: an error if the agent is stale, or nil if it is
// current. It does not block. Only one goroutine calls it.
func (g *guard) notify(stale error) {
	if g == nil {
		return
	}

	select {
	case <-g.notices:
	default:
	}
	g.notices <- stale
}

// stop ends the guard and waits for it.
func (g *guard) stop() {
	if g != nil {
		g.cancel()
		g.running.Wait()
	}
}

// checkCurrent returns nil if the agent has answered a linearizable read, at most maxAge ago.
func (c *Client) checkCurrent(ctx context.Context, a *agent, maxAge time.Duration) error {
	return a.current.result(ctx, time.Now().Add(-maxAge), func() error {
		silent := &UnreachableError{URL: a.base, Err: silence{"no reply within", guardTimeout}}
		ctx, cancel := context.WithTimeoutCause(ctx, guardTimeout, silent)
		defer cancel()

		err := c.ask(ctx, a, request{op: "check", path: "/limits", timeout: httpwire.StaleAfter})
		if refusal, ok := errors.AsType[*ReplyError](err); ok {
			refusal.URL = a.base // omit the path, because the caller has not asked for /limits
		}
		return err
	})
}

// shouldLeave reports whether a request should move away from its stale agent. The request should
// move if another agent is current and the stale agent does not recover.
func (c *Client) shouldLeave(ctx context.Context, from *agent, o *outage) bool {
	began := time.Now()
	if !c.moveToCurrent(ctx, from) {
		return false
	}
	if !o.active && time.Since(began) < time.Second {
		return true
	}

	// The whole cluster may have been down, and its nodes do not all recover at the same moment.
	// Give this agent time to recover, too.
	return wakeup.Sleep(ctx, returnDelay) && c.checkCurrent(ctx, from, 0) != nil && ctx.Err() == nil
}

// errFound ends the checks of other agents.
var errFound = errors.New("an agent is current")

// moveToCurrent looks for a current agent to replace the given one, and reports whether it has
// found one. It checks all other agents concurrently. Further requests go to the first agent that
// passes the check.
func (c *Client) moveToCurrent(ctx context.Context, from *agent) bool {
	ctx, found := context.WithCancelCause(ctx)
	defer found(nil)

	var asking sync.WaitGroup
	var move sync.Once
	for i, other := range c.agents {
		if other == from {
			continue
		}

		asking.Go(func() {
			if c.checkCurrent(ctx, other, time.Second) == nil {
				move.Do(func() { c.current.Store(int32(i)) })
				found(errFound)
			}
		})
	}

	asking.Wait()
	return context.Cause(ctx) == errFound
}
