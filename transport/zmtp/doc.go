// Package zmtp is the engine that exchanges messages between nodes over TCP, in pure Go. It speaks ZMTP 3.1,
// ZeroMQ's protocol, so programs that use libzmq can connect to it; docs/reference/wire.md describes how.
//
// A node listens at its endpoint like a ZeroMQ ROUTER, or like a PUB for a SUB socket. It connects
// to each peer like a DEALER. Each connection has a goroutine that reads and one that writes.
// Messages that are sent during a write go out together in the next write. Between nodes, large
// bodies are written without a copy, and read directly into the buffer that is passed to the
// receiver.
//
// With a cluster key all connections use CURVE (ZeroMQ RFC 26): everything is encrypted, and both sides prove
// that they have their keys before any message is accepted. Before that, a connection uses at most 64 KiB and
// lasts 5 seconds. The number of connections is limited, in total and per address.
//
// A node logs why it has rejected the handshake of a ZeroMQ client, with the remedy: once a minute for each host
// and cause, and at most 20 times a minute. Other connections, such as health checks, cause no log message.
package zmtp
