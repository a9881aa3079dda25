package link

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// Only keep-alives preserve the state of NAT for a sentinel, so both ends must send them.
func TestIdleConnectionsHaveKeepAlives(t *testing.T) {
	l, err := System{}.Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	dialled, err := System{}.Dial(t.Context(), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer dialled.Close()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()

	for side, conn := range map[string]net.Conn{"dialler": dialled, "listener": accepted} {
		var on, seconds int
		rawConn(conn).Control(func(fd uintptr) {
			on, _ = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_KEEPALIVE)
			seconds, _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPIDLE)
		})
		if on == 0 || seconds > 15 {
			t.Errorf("%s: SO_KEEPALIVE is %d, after %d s", side, on, seconds)
		}
	}
}
