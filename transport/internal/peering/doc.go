// Package peering implements what the ZeroMQ engines share: the protocol between nodes. An engine
// provides connections that carry ZeroMQ messages of one or two frames; a [Node] dials the peers
// again and again, and a [Session] turns packets into messages and back.
//
// # Format
//
// A node connects to a peer like a DEALER to a ROUTER, for its own requests and their replies. So
// two nodes have up to two connections. They exchange the packets of docs/reference/wire.md, and in a fleet
// the further kinds of transport/wire.go, in these messages. Sizes are in bytes, integers are
// big-endian, and each name or cluster ID follows its length (1).
//
//	128 bundle     for each packet: length of the head (2), of the body (4), head, body
//	129 single     size of the body (4), head; a second frame has the body or its first part
//	130 hello      version (1), incarnation (8), heartbeat in ms (4), name, receiver, cluster ID, 1 (1), abilities (8)
//	131 welcome    version (1), incarnation (8), heartbeat in ms (4), name, 1 (1), abilities (8)
//	132 refusal    Reason (1), text; ends the connection
//	133 heartbeat
//	134 ack        bytes received on this connection so far (8), after each quarter of the window
//	135 part       a second frame has the next part of a body
//	136 bulk       as 129
//	137 bulk part  as 135, for the body that 136 has begun
//	138 ping
//	139 pong       answers a ping, behind the packets that wait
//
// A greeting may end before its abilities, which are the bits of transport.Abilities.
//
// Any message may come between the parts of a bulk body, but only heartbeats
// and acks may come between the parts of any other body. A connection ends after a packet above the
// size limit, or two and a half heartbeat intervals of silence.
//
// # Sending
//
// Packets wait in their session, where their bytes are counted. Small ones form a bundle, which
// grows until the engine takes it. A window limits the bytes that a peer has not acknowledged yet.
// Bulk packets wait in a separate queue, and are mixed with the other packets one part at a time.
//
// # Opening
//
// The first message on a connection is a hello, with the name and incarnation of the sender and the name
// of the intended receiver. The answer is a welcome or a refusal. With a cluster key, the name must match
// the connection's key. Clients, which are not peers, send no hello; see client.go.
//
// Each run of a node has a higher incarnation. A newer run closes the connections of an older run,
// which is refused while the newer run is connected.
package peering
