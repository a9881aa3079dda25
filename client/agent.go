package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"time"
)

// agent is what a client and its copies know about one address. It is safe for concurrent use.
type agent struct {
	base string // scheme://host:port[/path], without a slash at the end, or unix:PATH

	created time.Time
	replied atomic.Int64 // time of the last reply, relative to created; negative after a failure

	answering probe // whether it replies
	current   probe // whether it has all committed changes
	http2     probe // whether it speaks HTTP/2

	watches atomic.Int32 // number of watches that could share a connection
}

func newAgent(base string) *agent {
	a := &agent{base: base, created: time.Now(), answering: newProbe(), current: newProbe(), http2: newProbe()}
	a.answers(false)
	return a
}

// answers records whether the agent has replied to a request.
func (a *agent) answers(replied bool) {
	at := time.Duration(-1)
	if replied {
		at = time.Since(a.created)
	}
	a.replied.Store(int64(at))
}

// repliedWithin reports whether the agent has replied within the last d, and has not failed since.
func (a *agent) repliedWithin(d time.Duration) bool {
	at := time.Duration(a.replied.Load())
	return at >= 0 && time.Since(a.created)-at < d
}

// leave directs further requests to the agent after a, unless the client has already left a.
func (c *Client) leave(a *agent) {
	i := int32(slices.Index(c.agents, a))
	c.current.CompareAndSwap(i, (i+1)%int32(len(c.agents)))
}

// only returns a copy of c that uses only the agent a.
func (c *Client) only(a *agent) *Client {
	single := *c
	single.agents, single.current = []*agent{a}, new(atomic.Int32)
	return &single
}

// pinned returns a copy of c that uses only the current agent. Failures of the copy do not make c
// change agents.
func (c *Client) pinned() *Client { return c.only(c.agents[c.current.Load()]) }

// ask sends an internal request, such as a check, to one agent. The request names no session,
// because its connection would then keep that session alive.
func (c *Client) ask(ctx context.Context, a *agent, r request) error {
	_, _, err := c.only(a).As("").do(ctx, r)
	return err
}

// fromProxy reports whether err is the reply of a proxy that cannot reach the agent.
func fromProxy(err error) bool {
	e, ok := errors.AsType[*ReplyError](err)
	return ok && e.foreign && e.Code >= http.StatusInternalServerError
}

// probe shares one check of an agent, and its result, among all requests that need it.
type probe struct {
	turn  chan struct{} // has an element while a check runs; guards the fields below
	ended time.Time
	err   error
}

func newProbe() probe { return probe{turn: make(chan struct{}, 1)} }

// result returns the result of a check that ended after since. If there is no such result, it calls
// check. It blocks until it has a result or ctx ends.
func (p *probe) result(ctx context.Context, since time.Time, check func() error) error {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	if p.ended.After(since) {
		return p.err
	}

	err := check()
	if ctx.Err() == nil { // otherwise the result says nothing about the agent
		p.ended, p.err = time.Now(), err
	}
	return err
}
