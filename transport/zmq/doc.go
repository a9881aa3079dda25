// Package zmq is an engine over libzmq, for programs that want it instead of the default, transport/zmtp. Set
// kith.Config.Messages.Engine to [New]. It needs cgo and libzmq (github.com/pebbe/zmq4); without
// cgo the package compiles, but the engine does not start.
//
// A node has one ROUTER socket, bound at its endpoint, and one DEALER for each peer. A DEALER has exactly one
// connection, because reconnecting in libzmq is disabled; a socket monitor reports its end, and the node dials
// again with a new socket. One goroutine uses all sockets; others give it functions to run.
//
// libzmq limits neither the number of connections nor what a client sends before it has authenticated, and a
// ROUTER does not see the end of a connection. So in a fleet, a node needs up to 2.5 seconds to
// notice that a caller has crashed. Otherwise this engine behaves like zmtp, and a cluster can mix both.
package zmq
