// Package httpreuse keeps a canceled HTTP request from failing another one.
//
// If an HTTP/1 reply has no body, package http reuses its connection before it has returned the
// reply. Until then two requests own the connection. If either is canceled, it closes the
// connection, and the other one fails with the cause of a context that is not its own.
package httpreuse

import (
	"net"
	"net/http"
	"net/http/httptrace"
	"reflect"
	"sync"
	"sync/atomic"
)

// Transport is an [http.Transport] whose requests use a connection only when the previous request
// has returned. It is safe for concurrent use.
type Transport struct {
	*http.Transport

	latest sync.Map // of *attempt, by net.Conn; only those in progress
}

// Guard returns a Transport that sends its requests with t. It does not guard requests that reach t
// in another way, nor connections of a type that is not comparable.
func Guard(t *http.Transport) *Transport { return &Transport{Transport: t} }

// RoundTrip implements [http.RoundTripper]. If the previous request has closed the connection,
// nothing was sent, so it tries once more. That needs GetBody if the request has a body.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	first := &attempt{t: t}
	resp, err := first.run(req)
	if err == nil || !first.reused || first.wrote.Load() || req.Context().Err() != nil {
		return resp, err
	}

	again, ok := rewind(req)
	if !ok {
		return nil, err
	}
	return (&attempt{t: t}).run(again)
}

// attempt is one call of [http.Transport.RoundTrip].
type attempt struct {
	t      *Transport
	conn   net.Conn // its key in t.latest, nil until it has one
	reused bool     // its connection has served another request

	wrote    atomic.Bool   // the server may have the request
	replying atomic.Bool   // the reply has begun to arrive
	returned chan struct{} // closed when the call has returned
}

func (a *attempt) run(req *http.Request) (*http.Response, error) {
	a.returned = make(chan struct{})
	defer close(a.returned)
	defer a.leave()

	ctx := httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		GotConn:              a.take,
		WroteHeaders:         func() { a.wrote.Store(true) },
		GotFirstResponseByte: func() { a.replying.Store(true) },
	})
	return a.t.Transport.RoundTrip(req.WithContext(ctx))
}

// take is called before the request is written to a connection. It ignores the context: the
// previous request has its reply and is about to return, and a cancellation must not disturb that.
func (a *attempt) take(got httptrace.GotConnInfo) {
	a.leave() // package http may try several connections
	a.reused = got.Reused
	if !reflect.ValueOf(got.Conn).Comparable() {
		return
	}

	a.conn = got.Conn
	value, _ := a.t.latest.Swap(a.conn, a)

	// With HTTP/2, the previous request may still be waiting for its reply.
	if previous, ok := value.(*attempt); ok && previous.replying.Load() {
		<-previous.returned
	}
}

// leave gives up the connection, unless another attempt has taken it.
func (a *attempt) leave() { a.t.latest.CompareAndDelete(a.conn, a) }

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
