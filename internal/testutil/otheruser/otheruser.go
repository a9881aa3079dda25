//go:build linux

// Package otheruser opens TCP sockets that the kernel attributes to another user. That needs root.
package otheruser

import (
	"cmp"
	"net"
	"syscall"
	"testing"
)

// ID is the user that owns the sockets.
const ID = 4321

// Dialer returns a dialer of that user. It skips the test if there can be none.
func Dialer(t testing.TB) *net.Dialer { return &net.Dialer{Control: control(t)} }

// ListenConfig is Dialer for listeners.
func ListenConfig(t testing.TB) *net.ListenConfig {
	config := &net.ListenConfig{Control: control(t)}
	config.SetMultipathTCP(false) // its TCP socket would keep the user that has created it
	return config
}

func control(t testing.TB) func(network, address string, c syscall.RawConn) error {
	t.Helper()
	probe, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(probe)
	if err := syscall.Fchown(probe, ID, -1); err != nil || syscall.Geteuid() == ID {
		t.Skipf("cannot give a socket to another user: %v", err)
	}

	return func(_, _ string, c syscall.RawConn) error {
		var chownErr error
		err := c.Control(func(fd uintptr) { chownErr = syscall.Fchown(int(fd), ID, -1) })
		return cmp.Or(err, chownErr)
	}
}
