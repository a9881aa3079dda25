package acomm

import (
	"cmp"
	"syscall"
)

// restrictBeforeBind sets the mode with which the socket's file is created, so that no other user
// can connect in between.
func restrictBeforeBind(_, _ string, c syscall.RawConn) error {
	var chmodErr error
	err := c.Control(func(fd uintptr) { chmodErr = syscall.Fchmod(int(fd), 0o600) })
	return cmp.Or(err, chmodErr)
}

func restrictAfterBind(string) error { return nil }
