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

// hasLeft reports whether the client has hung up. The program may cancel a request too. If
// middleware hides the connection, the two cases look the same, and the result is a guess.
func (c client) hasLeft() bool {
	if context.Cause(c.r.Context()) != context.Canceled {
		return false
	}

	var closed <-chan bool
	if !c.ifUnfinished(func() { closed = c.closeNotify() }) {
		return true
	}
	if closed == nil {
		server, _ := c.r.Context().Value(http.ServerContextKey).(*http.Server)
		return server == nil || server.BaseContext == nil // programs cancel BaseContext when they stop
	}

	select {
	case <-closed:
		return true
	case <-time.After(reasonLag):
		return false
	}
}

// closeNotify returns nil if middleware hides the connection.
func (c client) closeNotify() <-chan bool {
	own, ok := c.innermostWriter().(interface {
		deadlines
		CloseNotify() <-chan bool
	})
	if !ok {
		return nil
	}
	return own.CloseNotify()
}

// ifUnfinished calls use, unless the server has finished the request, which its writer shows by
// panicking. That happens behind middleware that runs handlers in a goroutine and gives up on them.
// The connection may then carry the next request.
func (c client) ifUnfinished(use func()) (unfinished bool) {
	defer func() { _ = recover() }()

	c.closeNotify()
	use()
	return true
}

// breakOff makes the client's read of the reply fail, whatever outer middleware writes later. It
// reports false if that middleware hides the connection.
func (c client) breakOff() (broken bool) {
	if c.r.Context().Err() == context.DeadlineExceeded {
		time.Sleep(reasonLag) // middleware with its own goroutine is writing its reply
	}
	unfinished := c.ifUnfinished(func() { broken = c.breakConnection() })
	return broken || !unfinished
}

func (c client) breakConnection() bool {
	control := http.NewResponseController(c.w)
	broken := control.SetWriteDeadline(longAgo) == nil
	if c.r.ProtoMajor != 1 {
		return broken
	}

	if own := c.innermostWriter(); broken && c.r.ProtoMinor > 0 {
		// After one write has failed, a new deadline no longer repairs the connection.
		_ = control.SetReadDeadline(longAgo)
		_, _ = own.Write([]byte{0})
		_ = http.NewResponseController(own).Flush()
		return true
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

func (c client) innermostWriter() http.ResponseWriter {
	w := c.w
	for unwrap(w) != nil {
		w = unwrap(w)
	}
	return w
}

// reaches reports whether an http.ResponseController finds the methods of T in w.
func reaches[T any](w http.ResponseWriter) bool {
	for ; w != nil; w = unwrap(w) {
		if _, ok := w.(T); ok {
			return true
		}
	}
	return false
}

// unwrap returns the writer that a middleware's writer wraps, or nil.
func unwrap(w http.ResponseWriter) http.ResponseWriter {
	if outer, ok := w.(interface{ Unwrap() http.ResponseWriter }); ok {
		return outer.Unwrap()
	}
	return nil
}
