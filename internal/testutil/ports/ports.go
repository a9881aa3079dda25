// Package ports reserves ports of the loopback interface for tests. A reservation also holds against
// tests in other processes.
//
// Listening on port 0 and closing the listener does not do that: the system may assign the port
// again, before the test listens on it or while a node restarts.
package ports

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"runtime"
	"syscall"
	"testing"
)

// ControlOffset is the distance from a reserved port to its control port, as in a peers file.
const ControlOffset = 1000

// Reserved ports lie below the range from which systems assign ports. They are in the even thousands,
// and their control ports in the odd ones.
const (
	first = 12000
	last  = 19999
	count = (last + 1 - first) / 2
	// step leaves room for nodes that join at the same address: they get the next ports.
	step = 5
)

// Reserve returns a port of 127.0.0.1 that is free for TCP. The port ControlOffset above it is free
// for TCP and UDP. Until the test ends, no call in any process returns the same port. Reserve is
// safe for concurrent use, and fails the test if no port is left.
func Reserve(t testing.TB) uint16 {
	t.Helper()
	port, claim, err := Claim()
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { claim.Close() })
	return port
}

// Claim is like [Reserve], but the port stays reserved until the caller closes claim.
func Claim() (port uint16, claim io.Closer, err error) {
	start := rand.N(count / step)
	for gap := range step { // the ports between the steps come last
		for i := range count / step {
			n := (start+i)*step%count + gap
			port = uint16(first + n/ControlOffset*2*ControlOffset + n%ControlOffset)
			if claim, err = reserve(port); err == nil {
				return port, claim, nil
			}
		}
	}
	return 0, nil, fmt.Errorf("reserve a port: all %d pairs from %d to %d are taken: %w", count, first, last, err)
}

// Addr is like [Reserve], but returns the port as an address such as "127.0.0.1:12345".
func Addr(t testing.TB) string {
	t.Helper()
	return loopback(Reserve(t))
}

// reserve claims a port by binding it for UDP. Only one socket can bind the port that way. The claim
// does not block a TCP listener, and the system releases the claim when the process dies.
func reserve(port uint16) (io.Closer, error) {
	claim, err := net.ListenPacket("udp", loopback(port))
	if err != nil {
		return nil, err
	}

	if err := probe(port); err != nil {
		claim.Close()
		return nil, err
	}
	return claim, nil
}

// probe returns an error if another program uses a port or its control port.
func probe(port uint16) error {
	// A process that starts now would keep copies of the sockets open until it has loaded its
	// program. On other systems, package net may take this lock itself.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}

	control := loopback(port + ControlOffset)
	for _, addr := range []string{loopback(port), control} {
		listener, err := net.Listen("tcp", addr)
		if err != nil {
			return err
		}
		listener.Close()
	}

	packets, err := net.ListenPacket("udp", control)
	if err != nil {
		return err
	}
	return packets.Close()
}

func loopback(port uint16) string {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), port).String()
}
