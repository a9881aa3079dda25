// Package zmq is an engine over libzmq, for programs that want it instead of the default, transport/zmtp. Set
// kith.Config.Messages.Engine to [New]. It needs cgo and libzmq (github.com/pebbe/zmq4); without
// cgo the package compiles, but the engine does not start.
//
// A node has one ROUTER socket, bound at its endpoint, and one DEALER for each peer. A DEALER has
// exactly one connection, because reconnecting in libzmq is disabled; a socket monitor reports its
// end, and the node dials again with a new socket. One goroutine uses all sockets; other goroutines
// give it functions to run.
//
// A cluster can mix this engine with zmtp. libzmq's sockets cause these differences:
//
//   - A SUB socket cannot connect, because the port is a ROUTER.
//   - A client's frame of more than about 1 MiB gets no answer before its connection closes.
//   - There is no limit on the number of connections, or on the data that a client sends before it
//     has authenticated.
//   - A ROUTER can neither pause nor close a connection. So the node refuses the requests of a client
//     that is more than Limits.Backlog bytes ahead of its replies, and those of a removed client.
//     libzmq keeps up to 64 replies for each client beyond that limit.
//   - A ROUTER does not see the end of a connection. In a fleet, a node needs up to 2.5 seconds to
//     notice that a caller has crashed. A plain request, or a request through a broker, keeps
//     running after its client has gone.
package zmq
