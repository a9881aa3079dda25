// Package sockerr classifies the errors of sockets, in the same way on all systems.
//
// On Windows, package syscall defines ECONNREFUSED and the like, but real sockets never return
// them: Winsock has its own numbers. A simulated network does return them, so both are recognised.
//
// All functions look through wrapped errors, and return false for nil.
package sockerr

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
)

// InUse reports whether another socket has the address.
func InUse(err error) bool { return is(err, syscall.EADDRINUSE) }

// InUseAdvice says how to find the socket that has a port. That socket need not be a listener: the
// system gives outgoing connections any free port of its ephemeral range.
func InUseAdvice(port uint16) string {
	return fmt.Sprintf("a server or an outgoing connection has that port (see: ss -antup sport = :%d)", port)
}

// Refused reports whether the other side has refused a connection.
func Refused(err error) bool { return is(err, syscall.ECONNREFUSED) }

// Reset reports whether the other side has reset a connection.
func Reset(err error) bool { return is(err, syscall.ECONNRESET) }

// BrokenPipe reports whether a write failed because the socket or pipe has no reader.
func BrokenPipe(err error) bool { return is(err, syscall.EPIPE) }

// Unreachable reports whether the system has no route to a host, or has given up waiting for its
// answer. An expired deadline of the program does not count.
func Unreachable(err error) bool {
	return is(err, syscall.ETIMEDOUT, syscall.EHOSTUNREACH, syscall.ENETUNREACH)
}

// Exhausted reports whether a dial failed for lack of descriptors, memory or local ports, which
// says nothing about the other side.
func Exhausted(err error) bool {
	return is(err, syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRNOTAVAIL)
}

// OutOfDescriptors reports whether the process or the system has too many open files.
func OutOfDescriptors(err error) bool { return is(err, syscall.EMFILE, syscall.ENFILE) }

// is reports whether err wraps one of the numbers, or this system's equivalent.
func is(err error, numbers ...syscall.Errno) bool {
	wraps := func(number syscall.Errno) bool { return errors.Is(err, number) }
	return slices.ContainsFunc(numbers, func(number syscall.Errno) bool {
		return wraps(number) || slices.ContainsFunc(equivalents(number), wraps)
	})
}
