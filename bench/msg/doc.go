// Command msg compares kith's messages with plain libzmq in C, NATS, gRPC and TCP, on one machine. It
// needs Linux, libzmq and a C compiler. Run it in the bench directory:
//
//	go run ./msg           (twenty minutes)
//	go run ./msg -quick    (a minute; a smoke test without meaningful results)
//	go run ./msg -only '^requests c=64 vs nats$' -rounds 1
//
// To measure kith without cgo, build the program twice, and pass the build with cgo to the other one
// as -cgo. "make performance" does that.
//
// # Systems
//
// Each system has a client process and a server process. The reply to a request is the request's body.
// All systems run with default settings.
//
// kith is package transport over its default engine, transport/zmtp, and zmq the same over transport/zmq. There
// are two connections between two nodes, one in each direction; requests use one of them.
//
// libzmq is C code that is compiled into this program (libzmq_echo.c). One thread with a DEALER keeps as
// many requests in progress as there are callers, and one thread with a ROUTER sends messages back. There
// are no goroutines, handlers, deadlines or names, so the difference shows the costs of what kith adds.
//
// NATS uses core requests through a server, which is a third process. The responder is in a queue group.
// gRPC uses unary calls with protobuf. Both share -conns connections between all callers.
//
// tcp is a Go program that sends the length and the content of a message. Each caller has a connection.
//
// Publications go from one publisher to eight subscribers in another process, with a connection each; in
// kith these are eight nodes. Subscribers acknowledge batches of 128 messages on a separate TCP
// connection, and the publisher is at most 2,048 messages ahead. An operation is a message that all eight
// have received. Its latency is the time from publishing the last message of a batch until all have
// acknowledged the batch. gRPC and TCP have no publications, and libzmq drops messages silently.
//
// # Sockets
//
// With the system binary, there are further rows, whose clients are sockets of libzmq in C:
//
//	go run ./msg -systems kith,binary,bare-binary,libzmq -only 'DEALER|SUB'
//
// In "DEALER requests", one DEALER socket calls a node. For kith it sends plain frames: an ID, the empty
// frame, the subject and the body. For binary, a head takes the place of the subject. For bare-binary, it
// sends only the head and the body, which no REQ socket or broker can do.
//
// In "SUB publications", eight SUB sockets subscribe at a node, or at a PUB socket of libzmq. For binary,
// they are DEALER sockets.
//
// # Encryption
//
// "Encrypted" means CURVE for kith and libzmq, and TLS 1.3 for the others. With NATS both hops are
// encrypted.
//
// # Method
//
// Callers run in closed loops. The systems alternate, and the report contains the median of all rounds.
// Other systems are paused with SIGSTOP meanwhile. CPU times include all processes of a system.
//
// For "peer killed" and "peer stopped", 64 requests wait for replies when the server receives SIGKILL or
// SIGSTOP. The results are the time until all of them have failed, and the time until a request has failed
// that started later and does not wait for a connection. NATS and libzmq do not report the death of a
// server to callers. Only kith detects a stopped server, through heartbeats.
//
// The costs of peers are those of a node with 100 peers, which run in another process and are connected
// only to that node, with encryption. Memory is the growth of anonymous resident pages after a garbage
// collection.
//
// # Results
//
// The table contains all measurements. Below it is a line for each metric and other system. A ratio
// above 1 means that kith is better. With -profile there are CPU profiles of both sides.
package main
