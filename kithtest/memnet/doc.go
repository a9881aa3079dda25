// Package memnet is a network in memory for tests: hosts with addresses, TCP-like streams and
// UDP-like packets between them, and seeded faults.
//
//	network := memnet.New(1)
//	defer network.Close()
//	network.SetDefault(memnet.Conditions{Delay: 2 * time.Millisecond, Jitter: time.Millisecond, Loss: 0.01})
//
//	alpha := network.Host(netip.MustParseAddr("10.0.0.1"))
//	bravo := network.Host(netip.MustParseAddr("10.0.0.2"))
//
//	listener, err := bravo.Listen(ctx, ":7000")
//	conn, err := alpha.Dial(ctx, "10.0.0.2:7000")
//
// A program uses a [Host] in place of the operating system's network. A test sets the [Conditions]
// of the [Network] or of one path ([Network.SetPath]), cuts paths ([Network.Cut],
// [Network.Partition], [Network.Isolate], [Network.Heal], [Network.HealPath]), degrades them
// ([Network.LimitPackets], [Network.LimitBandwidth], [Network.BlockPort]), adds firewalls and
// proxies ([Network.Reject], [Network.Proxy], [Network.KillProxy]), breaks hosts ([Host.Kill],
// [Host.PowerOff], [Host.Pause], [Host.ResetConnections]) and their DNS ([Host.SetDNS]), and counts
// the traffic ([Network.Stats]).
//
// # Time
//
// The package works in real time and, inside a testing/synctest bubble, in virtual time. A Network
// belongs to the bubble in which [New] was called. An idle network has no goroutines and no timers.
//
// In a bubble, a program must not hold a mutex while it waits for the network: a goroutine that
// waits for the mutex is not durably blocked, so virtual time stops. This concerns crypto/tls:
// finish the handshake before two goroutines use a connection, and write from one goroutine only.
//
// # Streams and packets
//
// A stream keeps its bytes and their order. A lost segment is sent again, so it arrives late, and
// so do all segments behind it. The extra delay is twice the longest delay of the path, and at
// least 10 ms. It doubles with each further loss, up to 10 s. Up to 256 KiB can be in flight or
// unread in one direction; then the writer blocks. A cut, or a Loss of 1, holds the bytes until it
// is healed; a cut of the opposite direction holds the acknowledgements. There are no keep-alives.
//
// A stream that is closed with unread bytes, or that receives bytes after it was closed, is reset:
// the other end reads what had arrived, then gets ECONNRESET. Connections have the method
// CloseWrite, and listeners SetDeadline, as in package net.
//
// A packet is delivered, delayed, duplicated or dropped. A socket queues up to 1024 packets and drops
// the rest. A host reaches itself over a perfect path that cannot be cut.
//
// # Determinism
//
// Each directed path has its own random source for packets, and so does each direction of each
// stream. All are derived from the seed, the two addresses and, for a stream, its number on that
// path. So the n-th packet from one host to another has the same fate in every run with the same
// seed and conditions, regardless of other traffic. The seed does not fix the scheduling of
// goroutines.
package memnet
