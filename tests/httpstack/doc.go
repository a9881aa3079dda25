// Package httpstack tests packages forward and live with popular routers, middleware, and libraries
// for RPC and WebSockets. For forward, the reference is the same handler on a bare http.Server.
//
// It is a module of its own because of its dependencies. "make test-httpstack" runs it.
package httpstack
