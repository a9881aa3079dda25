package link

import (
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// tcpTimeout is how long sent data may stay unacknowledged before the connection fails. The
// kernel's default is a quarter of an hour.
const tcpTimeout = 5 * time.Second

// tune sets the options of a socket before it connects.
func tune(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		// Best effort: without it, failures are detected later.
		unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(tcpTimeout.Milliseconds()))
	})
}

// extendTCPTimeout sets a socket's time-out to tcpTimeout plus extra. It skips a socket without a
// time-out, and ignores errors.
func extendTCPTimeout(conn net.Conn, extra time.Duration) {
	raw := rawConn(conn)
	if raw == nil {
		return
	}
	raw.Control(func(fd uintptr) {
		if now, _ := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT); now > 0 {
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int((tcpTimeout + extra).Milliseconds()))
		}
	})
}

// unsent returns a function that counts the bytes in the kernel that the peer has not acknowledged.
// It returns nil if conn is not a socket. The function is not safe for concurrent use.
func unsent(conn net.Conn) func() (int, error) {
	raw := rawConn(conn)
	if raw == nil {
		return nil
	}
	var n int32
	var errno syscall.Errno
	query := func(fd uintptr) { // a raw system call for the reason given in the comment of socket
		_, _, errno = syscall.RawSyscall(syscall.SYS_IOCTL, fd, unix.SIOCOUTQ, uintptr(unsafe.Pointer(&n)))
	}
	return func() (int, error) {
		if closed := raw.Control(query); closed != nil {
			return 0, closed
		}
		if errno != 0 {
			return 0, errno
		}
		return int(n), nil
	}
}

// rawConn returns the socket below conn, nil if there is none.
func rawConn(c net.Conn) syscall.RawConn {
	if secured, ok := c.(*tls.Conn); ok {
		c = secured.NetConn()
	}
	if tracked, ok := c.(*conn); ok {
		c = tracked.Conn
	}
	if c, ok := c.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// healthOf returns a function that returns the health of a connection; nil if conn is not a socket.
func healthOf(conn net.Conn) func() (health, error) {
	raw := rawConn(conn)
	if raw == nil {
		return nil
	}
	return func() (health, error) {
		var info *unix.TCPInfo
		var err error
		if closed := raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) }); closed != nil {
			return health{}, closed
		}
		if err != nil {
			return health{}, err
		}
		// After the local address was removed, data is not even sent.
		unsent := info.Notsent_bytes > 0 && !isLocal(conn.LocalAddr())
		return health{
			unacked:   info.Unacked > 0 || unsent,
			sent:      time.Duration(info.Last_data_sent) * time.Millisecond,
			heard:     time.Duration(info.Last_ack_recv) * time.Millisecond,
			roundTrip: time.Duration(info.Rtt) * time.Microsecond,
		}, nil
	}
}

// isLocal reports whether this host still has the IP of a socket's address.
func isLocal(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return true
	}
	probe, err := net.ListenUDP("udp", &net.UDPAddr{IP: tcp.IP, Zone: tcp.Zone})
	if err != nil {
		return !errors.Is(err, unix.EADDRNOTAVAIL)
	}
	probe.Close()
	return true
}
