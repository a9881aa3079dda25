package serving

import (
	"context"
	"net"
)

type connKey struct{}

// WithConn returns a child of ctx, for a server's ConnContext, in which Conn finds conn.
func WithConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

// Conn returns the connection of a request. It returns nil if package replica does not run the
// request's server.
func Conn(request context.Context) net.Conn {
	conn, _ := request.Value(connKey{}).(net.Conn)
	return conn
}
