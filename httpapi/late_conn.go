package httpapi

import (
	"net"
	"time"

	"github.com/kith-go/kith/internal/base/late"
)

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

// extend returns the deadline with the allowance for scheduling delays. It leaves a deadline in the
// past unchanged, because such a deadline is meant to interrupt a call.
func (c lateConn) extend(deadline time.Time) time.Time {
	if delay := c.late.Delay(); delay > 0 && deadline.After(time.Now()) {
		return deadline.Add(late.RoundTrip * delay)
	}
	return deadline
}
