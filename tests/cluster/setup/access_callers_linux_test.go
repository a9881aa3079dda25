package setup_test

import (
	"context"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/testutil/otheruser"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// The kinds of caller.
const (
	ownUser      = "own user"
	anotherUser  = "another user"
	otherMachine = "another machine"
)

// farSource is the loopback address that a farListener shows as the address of another machine.
var farSource = net.IPv4(127, 0, 0, 99)

type farListener struct{ net.Listener }

func (l farListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil && c.RemoteAddr().(*net.TCPAddr).IP.Equal(farSource) {
		c = farConn{c}
	}
	return c, err
}

type farConn struct{ net.Conn }

func (c farConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: c.Conn.RemoteAddr().(*net.TCPAddr).Port}
}

// farNetwork has a farListener at each port.
type farNetwork struct{ link.System }

func (n farNetwork) Listen(ctx context.Context, address string) (net.Listener, error) {
	ln, err := n.System.Listen(ctx, address)
	return farListener{ln}, err
}

func listenFar(t *testing.T) net.Listener {
	return farListener{sim.NoError(net.Listen("tcp", "127.0.0.1:0"))}
}

// caller tries listeners. Each method reports whether the listener has served it.
type caller struct {
	t         *testing.T
	kind      string
	hasSecret bool
}

func (c caller) dialer() *net.Dialer {
	switch c.kind {
	case anotherUser:
		return otheruser.Dialer(c.t)
	case otherMachine:
		return &net.Dialer{LocalAddr: &net.TCPAddr{IP: farSource}}
	}
	return new(net.Dialer)
}

func (c caller) network() otherUserNetwork {
	return otherUserNetwork{dialer: c.dialer(), listeners: new(net.ListenConfig)}
}

func (c caller) key(text string) (key clusterkey.Key) {
	if c.hasSecret && text != "" {
		key = sim.NoError(clusterkey.Parse(text))
	}
	return key
}

func (c caller) get(url, token string) bool {
	r := sim.NoError(http.NewRequestWithContext(c.t.Context(), http.MethodGet, url, nil))
	if c.hasSecret {
		r.Header.Set("Authorization", "Bearer "+token)
	}

	reply := sim.NoError((&http.Transport{DialContext: c.dialer().DialContext, DisableKeepAlives: true}).RoundTrip(r))
	reply.Body.Close()
	if code := reply.StatusCode; code != http.StatusOK && code != http.StatusUnauthorized && code != http.StatusForbidden {
		c.t.Errorf("%s: %s", url, reply.Status)
	}
	return reply.StatusCode == http.StatusOK
}

// connect sends a request to a unix socket. Only an answer of HTTP can refuse it.
func (c caller) connect(path, request string) bool {
	if c.kind == otherMachine {
		return false
	}

	dialed := make(chan net.Conn)
	go func() {
		if c.kind == anotherUser {
			runtime.LockOSThread() // the thread ends with this goroutine
			unix.Setfsuid(otheruser.ID)
			unix.Setfsgid(otheruser.ID)
		}
		conn, _ := net.Dial("unix", path)
		dialed <- conn
	}()
	conn := <-dialed
	if conn == nil {
		return false
	}
	defer conn.Close()

	answer := make([]byte, len("HTTP/1.0 403"))
	sim.NoError(conn.Write([]byte(request)))
	sim.NoError(conn.Read(answer))
	return !strings.HasSuffix(string(answer), "403")
}

func (c caller) probeControlPort(n *accessNode) bool {
	l := sim.NoError(link.Listen(c.t.Context(), link.Config{
		Network:     c.network(),
		Bind:        "127.0.0.1:0",
		Cluster:     n.Status().Cluster,
		Name:        "caller",
		Incarnation: 1,
		Feature:     state.Feature,
		Key:         c.key(n.key),
	}))
	defer l.Close()

	_, _, err := l.Dial(c.t.Context(), link.Call{Addr: n.Status().ControlAddr.String(), Purpose: link.Probe})
	return err == nil
}

func (c caller) connectToMessagePort(n *accessNode) bool {
	engine := zmtp.New(zmtp.Config{Endpoint: "tcp://127.0.0.1:*", Key: c.key(n.key), Network: c.network()})
	m := sim.NoError(transport.New(transport.Config{Name: "bravo", Engine: engine}))
	defer m.Close()

	m.SetPeers([]transport.Address{{Name: n.Name(), Endpoint: n.messagePort}})
	var status transport.PeerStatus
	wait.Until(c.t, "the connection is up, or has failed", func() bool {
		status = m.Peer(n.Name()).Status()
		return status.State == transport.Up || status.Err != nil
	})
	return status.State == transport.Up
}
