package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/drain"
	"github.com/kith-go/kith/transport"
)

// Functions is the reply to GET /functions.
type Functions struct {
	// Functions are the subjects that nodes handle, sorted by name, without kith's own subjects.
	Functions []Function `json:"functions"`
	// Silent are the listed peers that did not answer.
	Silent []string `json:"silent"`
}

// Function is a subject that at least one node handles.
type Function struct {
	// Name is the subject.
	Name string `json:"name"`
	// Nodes are sorted by priority, then by name. Calls prefer those with the lowest priority.
	Nodes []FunctionNode `json:"nodes"`
}

// FunctionNode describes the calls of a function on one node, since its handler was registered.
type FunctionNode struct {
	// Node is the node's name.
	Node string `json:"node"`
	// Priority is the handler's priority; calls prefer the lowest value.
	Priority int `json:"priority"`
	// Calls counts the calls that have ended, and Errors the calls that returned an error.
	Calls  uint64 `json:"calls"`
	Errors uint64 `json:"errors"`
	// Running is the number of calls in progress. Waiting is the number of calls that wait for others
	// to end.
	Running int `json:"running"`
	Waiting int `json:"waiting"`
	// P50, P99 and Max are quantiles of the time that calls ran.
	P50 Millis `json:"p50_ms"`
	P99 Millis `json:"p99_ms"`
	Max Millis `json:"max_ms"`
}

// Kinds of [FunctionEvent].
const (
	// FunctionReady: the node offers the function. A reply to this event withdraws it.
	FunctionReady = "ready"
	// FunctionCall: a call that needs a reply.
	FunctionCall = "call"
	// FunctionCancel: the caller of a call has gone, or its time is over. No reply is needed.
	FunctionCancel = "cancel"
)

// FunctionEvent is one event of the stream of GET /serve/{name}, which is named after its Kind.
type FunctionEvent struct {
	// Kind is [FunctionReady], [FunctionCall] or [FunctionCancel].
	Kind string `json:"kind"`
	// ID identifies the call in the reply.
	ID string `json:"id"`
	// Peer is the calling node. Header and Body come from its request.
	Peer   string           `json:"peer,omitempty"`
	Client string           `json:"client,omitempty"` // the calling ZeroMQ client; see transport.Message
	Header transport.Header `json:"header,omitempty"`
	Body   *Value           `json:"body,omitempty"`
	// Timeout is the time until the call is canceled, 0 if it has no limit.
	Timeout Millis `json:"timeout_ms,omitzero"`
}

// Functions returns the functions that the nodes of the cluster offer.
func (c *Client) Functions(ctx context.Context) (all Functions, err error) {
	_, err = c.decode(ctx, request{op: "list functions", path: "/functions"}, &all)
	return all, err
}

// FunctionOptions are the options of [Client.ServeFunction]. For each, 0 is the default.
type FunctionOptions struct {
	// Concurrency limits how many calls run at a time, by default 256.
	Concurrency int
	// Priority determines which node is called: calls prefer the lowest value. The default is 50,
	// see [transport.Priority].
	Priority int
	// TimeLimit ends the context of each call. By default only the caller limits it.
	TimeLimit time.Duration
	// CacheFor keeps replies for this time, see [transport.CacheFor]. By default none are kept.
	CacheFor time.Duration
	// DrainTimeout is how long calls in progress may continue after the context has ended: by
	// default two seconds. A negative value ends them at once.
	DrainTimeout time.Duration
	// Ready, if not nil, is called when the agent's node offers the function.
	Ready func()
	// InOrder keeps the order of waiting calls under overload, see [transport.InOrder].
	InOrder bool
}

func (o FunctionOptions) query() url.Values {
	query := url.Values{
		"concurrency": {strconv.Itoa(max(o.Concurrency, 0))},
		"priority":    {strconv.Itoa(max(o.Priority, 0))},
		"timeout":     {max(o.TimeLimit, 0).String()},
		"cache":       {max(o.CacheFor, 0).String()},
	}
	if o.InOrder {
		query.Set("in-order", "true")
	}
	return query
}

// ServeFunction makes the agent's node handle a subject with fn, like kith.Node.Handle, until ctx
// ends. Then calls go to other nodes, and those in progress have o.DrainTimeout to finish.
// ServeFunction returns the cause of ctx. If the stream of calls ends earlier, it cancels all calls
// and returns an error as [Client.WatchNodes] does. It returns only when no call of fn is running.
//
// If the agent is silent or stale and the client has a better agent, the calls in progress end, the
// function moves there, and o.Ready is called again.
//
// fn runs on a goroutine of its own for each call; a panic ends the program. An error from fn
// reaches the caller, and keeps its code if it is a *transport.RemoteError. If the node already has
// a handler for the subject, the error is [transport.ErrHandled].
func (c *Client) ServeFunction(ctx context.Context, name string, fn transport.Handler, o FunctionOptions) error {
	for {
		if err := c.serveFunction(ctx, name, fn, o); !errors.Is(err, ErrStale) || ctx.Err() != nil {
			return err
		}
	}
}

// serveFunction is ServeFunction with one agent.
func (c *Client) serveFunction(ctx context.Context, name string, fn transport.Handler, o FunctionOptions) error {
	s := &functionServer{name: name, handler: fn, slots: make(chan struct{}, max(o.Concurrency, 0))}
	serving, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer s.running.Wait()
	defer end(nil)

	ready := make(chan string, 1)
	s.running.Go(func() {
		select {
		case <-ctx.Done():
		case <-serving.Done():
			return
		}

		select {
		case id := <-ready:
			s.withdraw(serving, id, cmp.Or(o.DrainTimeout, drain.DefaultTimeout))
		default:
		}
		end(context.Cause(ctx))
	})

	r := request{op: "serve", name: name, path: namePath("/serve/", name), query: o.query()}
	r.outage = c.newOutage()
	r.opened = func(from *agent) { s.c = c.only(from) } // results must go to the agent that sent the call

	for event, err := range readStream(serving, c, r, decodeFunctionEvent) {
		switch {
		case ctx.Err() != nil && err != nil:
			return context.Cause(ctx)
		case err != nil:
			return err
		case event.Kind == FunctionReady:
			ready <- event.ID
			if o.Ready != nil {
				o.Ready()
			}
		case event.Kind == FunctionCall:
			s.start(serving, event)
		case event.Kind == FunctionCancel:
			if cancel, ok := s.calls.LoadAndDelete(event.ID); ok {
				cancel.(context.CancelFunc)()
			}
		}
	}
	return context.Cause(serving)
}

func decodeFunctionEvent(_, data string) (event FunctionEvent, known bool, err error) {
	err = json.Unmarshal([]byte(data), &event)
	return event, event.Kind == FunctionReady || event.Kind == FunctionCall || event.Kind == FunctionCancel, err
}

// functionServer runs the calls of one stream.
type functionServer struct {
	c       *Client // for the agent that has sent the calls
	name    string
	handler transport.Handler
	slots   chan struct{} // holds a token for each running call, if their number is limited
	calls   sync.Map      // of context.CancelFunc, by the ID of the call
	running sync.WaitGroup
}

// start runs a call on a goroutine of its own.
func (s *functionServer) start(ctx context.Context, call FunctionEvent) {
	newContext := context.WithCancel
	if call.Timeout > 0 {
		newContext = func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeout(ctx, time.Duration(call.Timeout))
		}
	}

	ctx, cancel := newContext(ctx)
	s.calls.Store(call.ID, cancel)
	s.running.Go(func() {
		defer cancel()
		defer s.calls.Delete(call.ID)
		if cap(s.slots) > 0 { // a canceled call may still be running
			select {
			case s.slots <- struct{}{}:
				defer func() { <-s.slots }()
			case <-ctx.Done():
				return
			}
		}

		m := transport.Message{Peer: call.Peer, Client: call.Client, Subject: s.name, Header: call.Header}
		if call.Body != nil {
			m.Body = *call.Body
		}

		reply, err := s.handler(ctx, m)
		if err == nil {
			err = s.finish(ctx, call.ID, reply, url.Values{})
		}
		if err != nil && ctx.Err() == nil { // also if the reply is too large
			text, code := err.Error(), ""
			if remote, ok := errors.AsType[*transport.RemoteError](err); ok {
				text, code = remote.Text, remote.Code
			}
			// If this fails, too, the time limit ends the call.
			s.finish(ctx, call.ID, transport.Message{Body: []byte(text)}, url.Values{"error": {code}})
		}
	})
}

// finish sends the result of a call.
func (s *functionServer) finish(ctx context.Context, id string, m transport.Message, query url.Values) error {
	r := message("reply", s.name, "/serve/", m.Body, m.Header)
	query.Set("id", id)
	r.query = query
	_, _, err := s.c.sendMessage(ctx, r)
	return err
}

// withdraw makes the agent send calls to other nodes, and waits until those in progress have ended,
// or for the timeout.
func (s *functionServer) withdraw(ctx context.Context, id string, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if s.finish(ctx, id, transport.Message{}, url.Values{}) == nil {
		<-ctx.Done()
	}
}
