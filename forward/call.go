package forward

import (
	"context"
	"errors"
	"net/http"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/mutation"
)

// deadlines end the reads and writes of a request that block.
type deadlines interface {
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
}

// call is a request that a server has admitted, from this node or another.
type call struct {
	server *server
	client deadlines
	ctx    callContext
	writer writer

	users atomic.Int32 // the handler, and a hijacked connection
	conn  atomic.Pointer[hijackedConn]
	long  atomic.Bool // it is hijacked, or an event stream
	begun atomic.Bool // the reply
	cut   atomic.Bool // reads and writes fail

	interrupted time.Time // belongs to server.run

	mu       sync.Mutex
	returned bool           // the handler has, so client must not be used
	cutting  sync.WaitGroup // client is in use
}

func newCall(ctx context.Context, s *server, client deadlines) *call {
	c := &call{server: s, client: client, ctx: callContext{calls: s.calls, client: ctx}}
	c.users.Store(1)
	return c
}

func (c *call) release() {
	if c.users.Add(-1) == 0 {
		c.server.remove(c)
	}
}

// run calls the handler. It reports false if the reply must be aborted.
func (c *call) run(w http.ResponseWriter, fields *http.Request) (complete bool) {
	s := c.server
	if s.calls.Err() != nil && !mutation.Bug(mutation.ForwardWithoutDuty) { // since the admission
		c.fail(w, fields, http.StatusServiceUnavailable, context.Cause(s.calls))
		return true
	}

	c.writer = writer{ResponseWriter: w, call: c}
	encoding := w.Header()["Content-Encoding"] // of outer middleware
	panicked := c.callHandler(fields.WithContext(&c.ctx))
	over := s.calls.Err() != nil

	switch conn := c.conn.Load(); {
	case conn != nil:
		if panicked != nil {
			conn.Close()
		}
		return true
	case panicked == http.ErrAbortHandler:
		return false
	case c.begun.Load():
		mayBePartial := over && !c.writer.late && !c.long.Load()
		return panicked == nil && !c.cut.Load() && !mayBePartial
	case panicked != nil:
		w.Header()["Content-Encoding"] = encoding
		c.fail(w, fields, http.StatusInternalServerError, errors.New("the handler has panicked"))
	case over: // silence would become status 200
		w.Header()["Content-Encoding"] = encoding
		c.fail(w, fields, http.StatusGatewayTimeout, context.Cause(s.calls))
	}
	return true
}

func (c *call) callHandler(r *http.Request) (panicked any) {
	defer func() {
		if panicked = recover(); panicked != nil && panicked != http.ErrAbortHandler {
			c.server.front.node.host.Log.Error("an HTTP handler has panicked", "duty", c.server.hold.ID.String(),
				"panic", panicked, "stack", string(debug.Stack()))
		}

		c.ctx.cancel(nil)
		c.detach()
		if r.MultipartForm != nil { // package http does this only for its own request
			_ = r.MultipartForm.RemoveAll()
		}
	}()

	c.server.handler.ServeHTTP(&c.writer, r)
	return nil
}

// fail replies in place of the handler.
func (c *call) fail(w http.ResponseWriter, r *http.Request, status int, cause error) {
	if c.detach(); c.cut.Load() && r.ProtoMajor == 1 {
		w.Header().Set("Connection", "close") // the deadline has spoiled the connection
	}
	fail(w, status, c.server.hold.ID, cause)
}

// detach ends the use of the client by cutOff: the connection may soon carry the next request.
func (c *call) detach() {
	c.mu.Lock()
	c.returned = true
	c.mu.Unlock()

	c.cutting.Wait()
}

// interrupt is a step of a drain, in which all calls may be over. It reports true once, when cutOff
// is due.
func (c *call) interrupt(now time.Time, over bool) bool {
	if !over && !c.long.Load() {
		return false
	}
	if c.interrupted.IsZero() {
		c.interrupted = now
		c.ctx.cancel(ErrMoved)
	}

	due := now.Sub(c.interrupted) >= goodbyeTime || over && c.conn.Load() != nil
	return due && !c.cut.Swap(true)
}

// cutOff ends the reads and writes in progress.
func (c *call) cutOff() {
	if conn := c.conn.Load(); conn != nil {
		conn.Close()
		return
	}

	c.mu.Lock()
	if c.returned {
		c.mu.Unlock()
		return
	}
	c.cutting.Add(1)
	defer c.cutting.Done()
	c.mu.Unlock()

	_ = c.client.SetReadDeadline(longAgo)
	if c.begun.Load() {
		_ = c.client.SetWriteDeadline(longAgo)
	}
}

// longAgo is a deadline that has passed.
var longAgo = time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC)
