// Package sockowner asks the kernel which user has the other end of a TCP connection. Loopback keeps
// other machines away from a node without a cluster key, but it does not keep away other users of the
// same machine.
//
// This process's effective user and root are trusted. The kernel knows only the sockets of this
// network namespace, and numbers users as this user namespace does. An ID that stands for all users
// outside the namespace is never trusted.
//
// Addresses have the form "ip:port". The functions do not wait for the network, and are safe for
// concurrent use.
package sockowner

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/kith-go/kith/internal/base/userns"
)

// Rule explains a refusal, and names the remedies. It fits into an ERROR command of ZMTP.
const Rule = "a node without a cluster key serves only its own user and root; " +
	"give the nodes a key, or let everyone in with Config.Insecure (--insecure)"

var (
	// ErrClosed means that no process has the other end any more.
	ErrClosed = errors.New("the other end is closed, or belongs to no process of this machine")
	// ErrUnknown means that the kernel gives no answer.
	ErrUnknown = errors.New("the kernel does not say who owns a socket")
)

// CheckCaller returns nil if the other end of an accepted connection is trusted.
func CheckCaller(local, remote string) error {
	ours, theirs := parse(local), parse(remote)
	if !ours.IsValid() || !theirs.IsValid() {
		return fmt.Errorf("%w: %q is no address of a TCP socket", ErrUnknown, remote)
	}

	err := check(socketID{local: theirs, remote: ours})
	if errors.Is(err, ErrClosed) && !theirs.Addr().IsLoopback() {
		return errors.New("the other end is on another machine")
	}
	return err
}

// CheckSender is [CheckCaller] for a connection of which only the remote address is known. It
// returns nil if no socket has that address, or if the system cannot tell. It is slow, because it
// reads the list of all sockets.
func CheckSender(remote string) error {
	all, err := findSenders(parse(remote))
	if err != nil {
		return fmt.Errorf("%w: %v", ErrUnknown, err)
	}

	for _, s := range all {
		if err := s.check(); err != nil {
			return err
		}
	}
	return nil
}

// CheckServer returns nil if the listener that this process has dialed is trusted, or is not on
// loopback. Another user could otherwise take the port of a stopped node. CheckServer asks about the
// listener, because a connection has no owner until it is accepted.
func CheckServer(remote string) error {
	theirs := parse(remote)
	if !theirs.Addr().IsLoopback() {
		return nil
	}

	err := check(socketID{local: theirs})
	if err == nil || errors.Is(err, ErrClosed) {
		return err
	}
	return fmt.Errorf("%w: %s", err, Rule)
}

// CheckOwnPort returns nil if the kernel knows a listener of this process, which shows that the
// kernel will also know the sockets of callers. Errors match ErrUnknown.
func CheckOwnPort(local string) error {
	ours := parse(local)
	if ours.IsValid() {
		if err := check(socketID{local: ours}); err == nil || errors.Is(err, ErrUnknown) {
			return err
		}
	}
	return fmt.Errorf("%w: it does not list this node's port %s", ErrUnknown, local)
}

// socketID identifies a socket by its two addresses. A listener has no remote address.
type socketID struct{ local, remote netip.AddrPort }

func (id socketID) listens() bool { return !id.remote.IsValid() }

// socket is the kernel's information about a socket. The zero value means that the socket does not
// exist.
type socket struct {
	user uint32
	// inode is 0 if no process has the socket. The kernel then reports root as its user.
	inode uint64
}

func check(id socketID) error {
	s, err := find(id)
	if err != nil {
		return fmt.Errorf("%w: %v", ErrUnknown, err)
	}
	return s.check()
}

// check returns nil if the socket's user is trusted.
func (s socket) check() error {
	switch own := uint32(os.Geteuid()); {
	case s.inode == 0:
		return ErrClosed
	case s.user == own && userns.IsAmbiguous(own):
		return fmt.Errorf("%w: this process runs as user %d, and its user namespace shows all unmapped users with that ID", ErrUnknown, own)
	case s.user != 0 && s.user != own:
		return fmt.Errorf("the other end belongs to user %d", s.user)
	}
	return nil
}

// parse returns an address without a zone, and with IPv4 unmapped. It is zero if text is invalid.
func parse(text string) netip.AddrPort {
	addr, _ := netip.ParseAddrPort(text)
	return netip.AddrPortFrom(addr.Addr().Unmap().WithZone(""), addr.Port())
}
