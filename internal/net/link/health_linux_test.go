package link

import (
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// dropIncoming makes the kernel drop all packets for an accepted connection, as if the host had lost
// its address.
func dropIncoming(t *testing.T, conn net.Conn) {
	t.Helper()
	drop := []unix.SockFilter{{Code: unix.BPF_RET | unix.BPF_K, K: 0}}
	var attachErr error
	err := rawConn(conn).Control(func(fd uintptr) {
		attachErr = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &drop[0]})
	})
	if errors.Is(attachErr, unix.EPERM) && os.Geteuid() != 0 {
		t.Skip("on this kernel, only root can filter a TCP socket")
	}
	if err := errors.Join(err, attachErr); err != nil {
		t.Fatal(err)
	}
}

// TestIdleConnectionIsReplaced: an idle connection to a host that vanished is replaced long before TCP
// times out. A healthy one is kept.
func TestIdleConnectionIsReplaced(t *testing.T) {
	l, err := System{}.Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	accepted := make(chan net.Conn, 10)
	go func() {
		defer close(accepted)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			accepted <- conn
		}
	}()
	var downs atomic.Int32
	ups := make(chan struct{}, 10)
	p := NewPipe(PipeConfig{
		Dial: dialListener(l), OnDown: func(error) { downs.Add(1) },
		OnUp: func(string, Identity) { ups <- struct{}{} },
	})
	defer p.Close()
	first := <-accepted
	defer first.Close()
	<-ups
	time.Sleep(2 * beatInterval)
	if len(ups) > 0 || downs.Load() > 0 {
		t.Fatal("a healthy connection was replaced")
	}
	dropIncoming(t, first)
	left := time.Now()
	select {
	case <-ups:
		t.Logf("replaced after %v", time.Since(left))
	case <-time.After(tcpTimeout - time.Second):
		t.Fatal("not replaced")
	}
	second := <-accepted
	defer second.Close()
	if !p.Send(KindRaft, []byte("x")) {
		t.Error("no connection")
	}
	if kind, body, err := NewFrameReader(second, Route{}).Read(); kind != KindRaft || string(body) != "x" || err != nil {
		t.Errorf("received kind %d, %q, %v", kind, body, err)
	}
	if n := downs.Load(); n > 0 {
		t.Errorf("%d losses were reported", n)
	}
}

// dialListener returns a PeerConfig.Dial that connects to l, without a handshake.
func dialListener(l net.Listener) func(context.Context, string) (net.Conn, Identity, error) {
	return func(ctx context.Context, _ string) (net.Conn, Identity, error) {
		conn, err := System{}.Dial(ctx, l.Addr().String())
		return conn, Identity{}, err
	}
}
