package keepalive

import (
	"net"

	"golang.org/x/sys/unix"
)

// limitRetransmission applies Timeout while data is unacknowledged. The kernel sends no probes
// then, and would retransmit for a quarter of an hour.
func limitRetransmission(conn *net.TCPConn) {
	if raw, err := conn.SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) {
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(Timeout.Milliseconds()))
		})
	}
}
