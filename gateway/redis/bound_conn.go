package redis

import (
	"context"
	"net"
	"syscall"
)

// closeAtEnd returns conn as a connection that is closed when ctx ends.
func closeAtEnd(ctx context.Context, conn net.Conn) net.Conn {
	bound := &boundConn{conn, context.AfterFunc(ctx, func() { conn.Close() })}
	if socket, ok := conn.(syscall.Conn); ok {
		return boundSocket{bound, socket}
	}
	return bound
}

type boundConn struct {
	net.Conn
	stop func() bool
}

func (c *boundConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

// boundSocket lets go-redis check an idle connection before it uses it.
type boundSocket struct {
	*boundConn
	socket syscall.Conn
}

// SyscallConn implements [syscall.Conn].
func (c boundSocket) SyscallConn() (syscall.RawConn, error) { return c.socket.SyscallConn() }
