package httpapi

import (
	"net"
	"time"

	"github.com/kith-go/kith/internal/late"
)

// How many scheduling delays the time-outs of the server allow for (S22).
const (
	connHops    = 4  // a TLS handshake and a request
	readHops    = 6  // a linearizable read, after the one in progress
	requestHops = 16 // a request to a peer, which may need a new connection
)

// delaysOf returns the meter of a node's replica, nil if it has none.
func delaysOf(replica any) *late.Meter {
	if r, ok := replica.(interface{ Late() *late.Meter }); ok {
		return r.Late()
	}
	return nil
}

// lateConn is a connection whose deadlines do not charge the client for the time in which this
// process waits for a processor.
type lateConn struct {
	net.Conn
	late *late.Meter
}

// SetReadDeadline implements net.Conn.
func (c lateConn) SetReadDeadline(t time.Time) error { return c.Conn.SetReadDeadline(c.extend(t)) }

// SetWriteDeadline implements net.Conn.
func (c lateConn) SetWriteDeadline(t time.Time) error { return c.Conn.SetWriteDeadline(c.extend(t)) }

// extend leaves a deadline in the past alone: it is meant to interrupt a call.
func (c lateConn) extend(deadline time.Time) time.Time {
	if delay := c.late.Delay(); delay > 0 && deadline.After(time.Now()) {
		return deadline.Add(connHops * delay)
	}
	return deadline
}
