// Package link is the control port of a node: one TCP listener and one UDP
// socket with the same port number, for gossip, bootstrap and Raft.
//
// # Connections
//
// Every TCP connection opens in the same way:
//
//	dialler                               listener
//	   | TLS 1.3, both prove the key         |   (skipped without a key)
//	   | hello: version, cluster, name,      |
//	   |   incarnation, address, "to", "for" |
//	   |------------------------------------>|
//	   |      welcome: the same of itself    |   or a refusal: code and text
//	   |<------------------------------------|
//
// and then serves the purpose named in "for": [Probe] ends here, [Gossip] is one of memberlist's streams, [Bootstrap]
// carries a question and its answer, [Raft] and [Snapshot] carry frames, and a [Sentinel] stays idle until a
// process ends. Hello and welcome are one message each:
//
//	"KITH" | length, 2 bytes, big endian | JSON, at most 4 KiB
//
// The magic bytes distinguish a node without a key, a node with a key, and another program, so that
// each case has its own error.
//
// Handshakes have a deadline, and their number is limited, also per address.
//
// # Members
//
// A node that belongs to a cluster sends the cluster's ID and its Raft ID in hello and welcome
// ([Link.Bind]). The listener accepts Raft and Snapshot connections only from a member of its own
// cluster that has asked for the listener's Raft ID. The dialler checks the welcome in the same way
// (S2). Before bootstrap there are only Probe, Gossip and Bootstrap (S1).
//
// # Host names
//
// A link remembers where it has seen the members of its cluster ([AddressBook]). If a member's host
// name does not lead to the member within a quarter of a second, these addresses are tried too, so
// that the cluster survives a DNS that is down or stale. With [Call.Follow] the same holds for an IP
// address, after a second, if the member advertises another one or has last answered elsewhere.
//
// # Frames
//
// Raft and Snapshot connections carry a sequence of frames:
//
//	length, 4 bytes, big endian | kind, 1 byte | cluster tag, 8 bytes | from | to | body
//
// The length counts all that follows it; from and to are Raft IDs as varints; the tag is the beginning of the
// cluster's ID. A frame with another tag or member ends the connection before Raft sees it (S2). [FrameReader] reads
// frames, [Pipe] keeps a connection up and writes them.
//
// A pipe carries frames in one direction: each member dials its own connection for the frames that it
// sends. So there are no simultaneous connections to choose from, and each side notices at once when
// the other one dies.
//
// # Packets
//
// UDP datagrams are passed on as they are. Gossip encrypts and authenticates them itself.
//
// # Ownership
//
// A Link owns its listener, its socket, its goroutines and every connection that was accepted or dialled through it;
// Close ends them all and waits for the goroutines. Handlers run on the link's goroutines, without any lock held.
package link
