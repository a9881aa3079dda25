package forward

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"
)

// reasonLag is how long package http may take to show why it has ended the context of a request.
const reasonLag = 100 * time.Millisecond

// client is a request and its writer, as outer middleware has passed them to a [Handler].
type client struct {
	w http.ResponseWriter
	r *http.Request
}

// hasLeft reports whether the client has hung up. The program may cancel a request too, for example
// with the server's BaseContext. That counts as a hang-up only if middleware hides the connection.
func (c client) hasLeft() (left bool) {
	if context.Cause(c.r.Context()) != context.Canceled {
		return false
	}

	// CloseNotify panics if middleware with its own goroutine has already returned to the server.
	defer func() { left = recover() != nil || left }()
	own, ok := c.innermostWriter().(interface{ CloseNotify() <-chan bool })
	if !ok {
		return true
	}

	select {
	case <-own.CloseNotify():
		return true
	case <-time.After(reasonLag):
		return false
	}
}

// breakOff makes the client's read of the reply fail, whatever outer middleware writes later. It
// reports false if that middleware hides the connection.
func (c client) breakOff() bool {
	control := http.NewResponseController(c.w)
	broken := control.SetWriteDeadline(longAgo) == nil
	if c.r.ProtoMajor != 1 || broken && c.r.ProtoMinor > 0 {
		return broken
	}

	conn, _, err := control.Hijack()
	if err != nil {
		return broken
	}
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if tcp, ok := conn.(*net.TCPConn); ok && c.r.ProtoMinor == 0 {
		_ = tcp.SetLinger(0) // a reset, because HTTP/1.0 ends a whole reply by closing
	}
	_ = conn.Close()
	return true
}

func (c client) canHijack() bool {
	for w := c.w; w != nil; w = unwrap(w) {
		if _, ok := w.(http.Hijacker); ok {
			return true
		}
	}
	return false
}

func (c client) innermostWriter() http.ResponseWriter {
	w := c.w
	for unwrap(w) != nil {
		w = unwrap(w)
	}
	return w
}

// unwrap returns the writer inside that of a middleware, or nil.
func unwrap(w http.ResponseWriter) http.ResponseWriter {
	if outer, ok := w.(interface{ Unwrap() http.ResponseWriter }); ok {
		return outer.Unwrap()
	}
	return nil
}
