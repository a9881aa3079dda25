package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"time"
)

const (
	// recentReply is how long a reply counts as evidence that the agent answers.
	recentReply = 2 * time.Second
	// pingTimeout is the most time that an agent has to show that it answers.
	pingTimeout = 3 * time.Second
)

// writeCheck makes sure that an agent answers before it gets a change that must not be made twice.
// An open connection is no proof: proxies accept connections for dead agents, and kernels accept
// them for paused agents. Once the change is sent, it can no longer go to another agent.
//
// The zero value checks nothing.
type writeCheck struct {
	c       *Client // nil if there is nothing left to check
	to      *agent
	timeout time.Duration
}

// newWriteCheck returns the check for r, which goes to the first of the agents that are left.
func (c *Client) newWriteCheck(ctx context.Context, to *agent, r request, left int) writeCheck {
	if len(c.agents) == 1 || r.canRepeat() || r.once {
		return writeCheck{}
	}
	return writeCheck{c, to, min(max(r.times(ctx, left).share, leastShare), pingTimeout)}
}

// before checks an agent that has not replied recently.
func (w *writeCheck) before(ctx context.Context) error {
	if w.c == nil || w.to.repliedWithin(recentReply) {
		return nil
	}

	err := w.ping(ctx)
	w.c = nil
	return err
}

// connection checks the agent if the change is about to use a new connection: the previous
// connection may have closed because the agent died.
func (w *writeCheck) connection(ctx context.Context, conn httptrace.GotConnInfo) error {
	if w.c == nil || conn.Reused {
		return nil
	}
	return w.ping(ctx)
}

// ping returns nil if the agent replies, whatever it says, and otherwise the cause of an
// [UnreachableError].
func (w *writeCheck) ping(ctx context.Context) error {
	return w.to.answering.result(ctx, time.Now(), func() error {
		ctx, cancel := context.WithTimeoutCause(ctx, w.timeout, silence{"no reply within", w.timeout})
		defer cancel()

		err := w.c.ask(ctx, w.to, request{op: "ping", path: "/livez", bare: true})
		if refusal, replied := errors.AsType[*ReplyError](err); replied && fromProxy(err) {
			return fmt.Errorf("a proxy replied %d %s", refusal.Code, http.StatusText(refusal.Code))
		} else if replied || err == nil {
			return nil
		}

		if e, ok := errors.AsType[*UnreachableError](err); ok {
			return e.Err
		}
		return causeOr(ctx, err)
	})
}
