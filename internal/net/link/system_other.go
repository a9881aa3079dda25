//go:build !linux

package link

import (
	"net"
	"syscall"
	"time"
)

// tune keeps the system's defaults.
func tune(_, _ string, _ syscall.RawConn) error { return nil }

// unsent is not implemented.
func unsent(net.Conn) func() (int, error) { return nil }

// healthOf is not implemented.
func healthOf(net.Conn) func() (health, error) { return nil }

func extendTCPTimeout(net.Conn, time.Duration) {}
