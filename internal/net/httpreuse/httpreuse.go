// Package httpreuse keeps a canceled HTTP request from failing another one.
//
// If an HTTP/1 reply has no body, package http reuses its connection before it has returned the
// reply. Until then two requests own the connection. If either is canceled, it closes the
// connection, and the other one fails with the cause of a context that is not its own.
//
// Go's tracker has this kind of fault as golang/go#41600. To see whether this package is still needed,
// make [Transport.RoundTrip] call the embedded transport directly. It can go once
// TestCancellationSparesTheOtherRequest then passes with the oldest Go that go.mod allows.
package httpreuse

import (
	"net"
	"net/http"
	"net/http/httptrace"
	"reflect"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxWait bounds the wait for the previous request. That request normally returns at once, but
	// its trace also reports a 1xx reply on HTTP/2, and the replies to a dialer's own requests.
	maxWait = 100 * time.Millisecond
	// maxAttempts bounds the retries, because a request can be unwritable on every connection.
	maxAttempts = 4
)

// Transport is an [http.Transport] whose requests wait until the previous request on their
// connection has returned. The wait takes 100 ms at most, and a context does not end it. A
// Transport is safe for concurrent use.
type Transport struct {
	*http.Transport

	mu     sync.Mutex
	latest map[net.Conn]*turn // only turns in progress
}

// Guard returns a Transport that sends its requests with t. It does not guard requests that reach t
// in another way, nor connections of a type that is not comparable.
func Guard(t *http.Transport) *Transport {
	return &Transport{Transport: t, latest: make(map[net.Conn]*turn)}
}

// RoundTrip implements [http.RoundTripper]. If the previous request has closed the connection,
// nothing was sent, so it tries again. That needs GetBody if the request has a body.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	for n := 1; ; n++ {
		a := new(attempt)
		resp, err := t.send(a, req)
		if err == nil || !a.reused.Load() || a.wrote.Load() || req.Context().Err() != nil || n == maxAttempts {
			return resp, err
		}

		var ok bool
		if req, ok = rewind(req); !ok {
			return nil, err
		}
	}
}

// attempt is one call of [http.Transport.RoundTrip].
type attempt struct {
	reused atomic.Bool // its connection has served another request
	wrote  atomic.Bool // the server may have the request

	// Transport.mu guards these.
	turn     *turn // nil without a connection
	returned bool
}

// turn is an attempt's use of a connection. It ends when the attempt returns or gets another
// connection.
type turn struct {
	conn     net.Conn
	replying bool // the reply has begun to arrive; Transport.mu guards it
	ended    chan struct{}
}

func (t *Transport) send(a *attempt, req *http.Request) (*http.Response, error) {
	defer t.finish(a)

	gotConn := func(got httptrace.GotConnInfo) {
		a.reused.Store(got.Reused)
		if previous := t.take(a, got.Conn); previous != nil {
			previous.await()
		}
	}
	ctx := withTrace(req.Context(), gotConn, func() { a.wrote.Store(true) }, func() { t.beginReply(a) })
	return t.Transport.RoundTrip(req.WithContext(ctx))
}

// take begins a turn on conn. It returns the turn that must end first, if any. A turn without a
// reply does not count: that connection is shared, as with HTTP/2.
func (t *Transport) take(a *attempt, conn net.Conn) *turn {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.endTurnLocked(a)
	if a.returned || !reflect.ValueOf(conn).Comparable() {
		return nil
	}

	previous := t.latest[conn]
	a.turn = &turn{conn: conn, ended: make(chan struct{})}
	t.latest[conn] = a.turn
	if previous == nil || !previous.replying {
		return nil
	}
	return previous
}

func (t *Transport) beginReply(a *attempt) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if a.turn != nil {
		a.turn.replying = true
	}
}

func (t *Transport) finish(a *attempt) {
	t.mu.Lock()
	defer t.mu.Unlock()

	a.returned = true
	t.endTurnLocked(a)
}

func (t *Transport) endTurnLocked(a *attempt) {
	if a.turn == nil {
		return
	}
	if t.latest[a.turn.conn] == a.turn {
		delete(t.latest, a.turn.conn)
	}
	close(a.turn.ended)
	a.turn = nil
}

// await blocks until the turn ends, or for maxWait. It takes no context, because a canceled request
// would close the connection while the turn still needs it.
func (t *turn) await() {
	select {
	case <-t.ended:
	case <-time.After(maxWait):
	}
}

// rewind returns req with an unread body, and false if that is not possible.
func rewind(req *http.Request) (*http.Request, bool) {
	if req.Body == nil || req.Body == http.NoBody {
		return req, true
	}
	if req.GetBody == nil {
		return nil, false
	}

	body, err := req.GetBody()
	again := *req
	again.Body = body
	return &again, err == nil
}
