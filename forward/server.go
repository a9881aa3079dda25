package forward

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/api/origin"
	"github.com/kith-go/kith/internal/base/leasectx"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/mutation"
)

const (
	// goodbyeTime is how long an interrupted request can still read and write.
	goodbyeTime = 250 * time.Millisecond
	// drainPoll is the interval at which a draining server checks its running requests.
	drainPoll = 25 * time.Millisecond
)

// server holds the state of one call of Handler.Serve.
type server struct {
	front   *Handler
	hold    duty.Hold
	handler http.Handler
	ctx     context.Context // the context that was passed to Serve

	calls    context.Context // the parent of the requests' contexts
	endCalls context.CancelCauseFunc
	idle     chan struct{} // signaled when the last call of a drain ends

	mu       sync.Mutex // guards the fields below
	running  map[*call]struct{}
	draining bool
}

func newServer(ctx context.Context, front *Handler, hold duty.Hold, handler http.Handler) *server {
	s := &server{
		front:   front,
		hold:    hold,
		handler: handler,
		ctx:     ctx,
		idle:    make(chan struct{}, 1),
		running: make(map[*call]struct{}),
	}
	s.calls, s.endCalls = leasectx.WithCancelCause(&serverContext{hold.Context, context.WithoutCancel(ctx), s})
	return s
}

// servedKey marks the contexts of requests that have reached their handlers.
type servedKey struct{}

// serverContext combines two contexts for handlers. It ends with duty.Hold.Context, that is, when
// this node stops leading the group or owning the shard. It has the values of the context that was
// passed to Serve.
type serverContext struct {
	context.Context
	values context.Context
	server *server
}

// Value implements context.Context. Package context also calls Value to find a cancelable parent
// context, which then cancels its children synchronously. c.values comes from context.WithoutCancel
// and offers no such parent, so the lookup finds the duty's context.
func (c *serverContext) Value(key any) any {
	switch key {
	case servedKey{}:
		return true
	case origin.Key{}:
		return c.server.hold.Stamp()
	case http.ServerContextKey:
		return &c.server.front.node.httpServer
	}

	if v := c.values.Value(key); v != nil {
		return v
	}
	return c.Context.Value(key)
}

func (s *server) isOpen() bool {
	select {
	case <-s.hold.Moving:
		return false
	default:
		return s.ctx.Err() == nil && s.hold.Ready()
	}
}

// admit registers a new request, and returns its call. It returns nil if the server no longer
// accepts requests.
func (s *server) admit(ctx context.Context, client deadlines) *call {
	careless := mutation.Bug(mutation.ForwardWithoutDuty)
	if !s.isOpen() && !careless {
		return nil
	}
	c := newCall(ctx, s, client)

	s.mu.Lock()
	defer s.mu.Unlock()

	if s.draining && !careless {
		return nil
	}
	s.running[c] = struct{}{}
	return c
}

func (s *server) remove(c *call) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if delete(s.running, c); s.draining && len(s.running) == 0 {
		wakeup.Signal(s.idle)
	}
}

// run blocks until this node's duty (its leadership or its shard) moves or ends. It then waits
// until all requests have ended.
func (s *server) run() {
	select {
	case <-s.hold.Moving:
	case <-s.ctx.Done():
	case <-s.calls.Done():
	}

	node := s.front.node
	drained := time.Now().Add(node.DrainTimeout())
	if s.front.set != nil && s.ctx.Err() == nil { // a draining shard has its own timeout
		node.drains.begin(s.hold.Owned, s.hold.ID)
	} else {
		node.drains.begin(s.calls, s.hold.ID)
		defer time.AfterFunc(node.DrainTimeout(), func() { s.endCalls(ErrMoved) }).Stop()
	}

	var cuts sync.WaitGroup // closing a connection can block
	defer cuts.Wait()
	for calls := s.drain(); len(calls) > 0; calls = s.drain() {
		now, over := time.Now(), s.calls.Err() != nil
		for _, c := range calls {
			if c.interrupt(now, drained, over) {
				cuts.Go(c.cutOff)
			}
		}

		select {
		case <-s.idle:
		case <-time.After(drainPoll):
		}
	}
}

// drain refuses new calls, and returns the running ones.
func (s *server) drain() []*call {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.draining = true
	return slices.Collect(maps.Keys(s.running))
}

func (s *server) close() {
	s.endCalls(nil)
	s.hold.Release()
}
