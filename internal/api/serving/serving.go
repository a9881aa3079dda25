// Package serving lets a handler learn that its server shuts down, if package replica runs that
// server. http.Server.RegisterOnShutdown cannot do that for a first request: by the time that its
// handler registers, Shutdown may have been called already. It also helps servers to stop in order.
package serving

import "context"

type shutdownKey struct{}

// With returns a child of ctx, for a server's BaseContext, in which Shutdown finds shutdown.
func With(ctx, shutdown context.Context) context.Context {
	return context.WithValue(ctx, shutdownKey{}, shutdown)
}

// Shutdown returns the context that ends just before the server of a request shuts down. It returns
// nil if package replica does not run that server.
func Shutdown(request context.Context) context.Context {
	shutdown, _ := request.Value(shutdownKey{}).(context.Context)
	return shutdown
}
