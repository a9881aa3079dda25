package sockowner

import (
	"errors"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/otheruser"
)

func listen(t *testing.T, config *net.ListenConfig, address string) net.Listener {
	t.Helper()
	ln, err := config.Listen(t.Context(), "tcp", address)
	if err != nil && strings.HasPrefix(address, "[") {
		t.Skip("no IPv6:", err)
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return ln
}

// connect returns both ends of a connection to ln.
func connect(t *testing.T, dialer *net.Dialer, ln net.Listener) (dialed *net.TCPConn, accepted net.Conn) {
	t.Helper()
	c, err := dialer.DialContext(t.Context(), "tcp", ln.Addr().String())
	if err == nil {
		accepted, err = ln.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(); accepted.Close() })
	return c.(*net.TCPConn), accepted
}

func checkCaller(c net.Conn) error {
	return CheckCaller(c.LocalAddr().String(), c.RemoteAddr().String())
}

func TestBothSourcesKnowOwners(t *testing.T) {
	for name, find := range map[string]func(socketID) (socket, error){"sock_diag": findByDiag, "tables": findInTables} {
		for _, address := range []string{"127.0.0.1:0", "[::1]:0", ":0"} {
			t.Run(name+" "+address, func(t *testing.T) {
				want := func(id socketID, user int) {
					t.Helper()
					if s, err := find(id); err != nil || s.inode == 0 || int(s.user) != user {
						t.Errorf("%v: got %+v, %v; want the user %d", id, s, err, user)
					}
				}
				caller := func(dialer *net.Dialer, ln net.Listener) socketID {
					_, c := connect(t, dialer, ln)
					return socketID{parse(c.RemoteAddr().String()), parse(c.LocalAddr().String())}
				}

				ln := listen(t, new(net.ListenConfig), address)
				own := caller(new(net.Dialer), ln)
				want(own, os.Geteuid())
				want(socketID{local: own.remote}, os.Geteuid())
				want(socketID{local: parse(ln.Addr().String())}, os.Geteuid())
				want(caller(otheruser.Dialer(t), ln), otheruser.ID)
			})
		}
	}
}

func TestCallers(t *testing.T) {
	ln := listen(t, new(net.ListenConfig), "127.0.0.1:0")
	dialed, accepted := connect(t, new(net.Dialer), ln)
	dialed.CloseWrite() // as socat does after its request
	if err := checkCaller(accepted); err != nil {
		t.Errorf("this user: %v", err)
	}

	if err := CheckCaller(ln.Addr().String(), "192.0.2.1:4000"); err == nil || !strings.Contains(err.Error(), "another machine") {
		t.Errorf("an address of another machine: %v", err)
	}
	if err := CheckCaller("pipe", "pipe"); !errors.Is(err, ErrUnknown) {
		t.Errorf("no address: %v", err)
	}

	_, accepted = connect(t, otheruser.Dialer(t), ln)
	if err := checkCaller(accepted); err == nil || !strings.Contains(err.Error(), "user 4321") {
		t.Errorf("another user: %v", err)
	}
}

// The kernel reports root for a closed socket, and a listener in place of one that is gone.
func TestClosedCallerIsRefused(t *testing.T) {
	ln := listen(t, new(net.ListenConfig), "127.0.0.1:0")
	for _, linger := range []int{-1, 0} { // FIN and reset
		dialed, accepted := connect(t, new(net.Dialer), ln)
		dialed.SetLinger(linger)
		dialed.Close()
		if err := checkCaller(accepted); !errors.Is(err, ErrClosed) {
			t.Errorf("linger %d: %v", linger, err)
		}
	}

	other := listen(t, new(net.ListenConfig), "127.0.0.1:0")
	if err := CheckCaller(ln.Addr().String(), other.Addr().String()); !errors.Is(err, ErrClosed) {
		t.Errorf("a listener has the caller's port: %v", err)
	}
}

func TestListeners(t *testing.T) {
	ln := listen(t, new(net.ListenConfig), "127.0.0.1:0")
	if err := errors.Join(CheckOwnPort(ln.Addr().String()), CheckServer(ln.Addr().String())); err != nil {
		t.Error(err)
	}
	if err := CheckOwnPort("127.0.0.1:0"); !errors.Is(err, ErrUnknown) {
		t.Errorf("a port that the kernel does not know: %v", err)
	}

	theirs := listen(t, otheruser.ListenConfig(t), "127.0.0.1:0")
	if err := CheckServer(theirs.Addr().String()); err == nil || !strings.Contains(err.Error(), Rule) {
		t.Errorf("another user's listener: %v", err)
	}
}
