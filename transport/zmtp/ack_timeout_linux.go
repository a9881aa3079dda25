package zmtp

import (
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/transport/internal/peering"
)

// setAckTimeout applies peering.AckTimeout to a connection. After an error the kernel's default remains.
func setAckTimeout(c syscall.Conn) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(peering.AckTimeout.Milliseconds()))
		})
	}
}
