package link_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/kithtest/memnet"
)

var alphaAddr, bravoAddr, charlieAddr = netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.6.6.6")

func listen(t *testing.T, n *memnet.Network, addr netip.Addr, name string, key clusterkey.Key) *link.Link {
	t.Helper()
	l, err := link.Listen(t.Context(), link.Config{
		Network: n.Host(addr), Bind: ":8000", Advertise: addr, Cluster: "test", Name: name, Key: key,
		OnStream: func(c net.Conn, _ link.Hello) { io.Copy(c, c); c.Close() },
		OnPacket: func([]byte, netip.AddrPort, time.Time) {},
	})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// TestEarlyCallersWaitForAttach: a busy program can be slow between opening its port and using it.
func TestEarlyCallersWaitForAttach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(1)
		defer n.Close()
		alpha := listen(t, n, alphaAddr, "alpha", clusterkey.Key{})
		defer alpha.Close()

		var attached atomic.Bool
		var callers sync.WaitGroup
		served := make(chan bool, 2)
		bravo, err := link.Listen(t.Context(), link.Config{
			Network: n.Host(bravoAddr), Bind: ":8000", Advertise: bravoAddr, Cluster: "test", Name: "bravo",
			OnStream: func(net.Conn, link.Hello) { served <- attached.Load() },
			OnPacket: func([]byte, netip.AddrPort, time.Time) { served <- attached.Load() },
			Attach: func(l *link.Link) {
				callers.Go(func() {
					sent := alpha.WritePacket([]byte("ping"), l.Addr())
					_, _, err := alpha.Dial(t.Context(), link.Call{Name: "bravo", Addr: l.Addr().String(), Purpose: link.Join})
					if err := errors.Join(sent, err); err != nil {
						t.Error(err)
					}
				})
				time.Sleep(100 * time.Millisecond)
				attached.Store(true)
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer bravo.Close()

		callers.Wait()
		for range 2 { // the packet and the stream
			if !<-served {
				t.Error("a caller was served before Attach had returned")
			}
		}
	})
}

// TestSilentConnections: many connections that send nothing do not keep a node out, and are closed.
func TestSilentConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(1)
		defer n.Close()
		key := clusterkey.New()
		alpha, bravo := listen(t, n, alphaAddr, "alpha", key), listen(t, n, bravoAddr, "bravo", key)
		defer alpha.Close()
		defer bravo.Close()
		start := time.Now()
		var open []net.Conn
		for i := range 200 {
			from := netip.AddrFrom4([4]byte{10, 6, 6, byte(1 + i/16)})
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			conn, err := n.Host(from).Dial(ctx, "10.0.0.2:8000")
			cancel()
			if err == nil {
				open = append(open, conn)
			}
		}
		if len(open) < 128 {
			t.Fatalf("only %d connections were accepted", len(open))
		}
		if _, _, err := alpha.Dial(t.Context(), link.Call{Name: "bravo", Addr: "10.0.0.2:8000", Purpose: link.Probe}); err != nil {
			t.Errorf("after %d silent connections: %v", len(open), err)
		}
		if took := time.Since(start); took > 2500*time.Millisecond {
			t.Errorf("%d silent connections delayed a node for %v", len(open), took)
		}
		for _, conn := range open {
			conn.SetReadDeadline(time.Now().Add(time.Minute))
			if _, err := io.Copy(io.Discard, conn); err != nil && !errors.Is(err, net.ErrClosed) {
				if ne, ok := errors.AsType[net.Error](err); ok && ne.Timeout() {
					t.Fatal("a silent connection is still open")
				}
			}
			conn.Close()
		}
	})
}

// TestConnectionLimitPerHost: the connections of one address leave room for others. Excess ones are
// closed at once.
func TestConnectionLimitPerHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(1)
		defer n.Close()
		alpha, bravo := listen(t, n, alphaAddr, "alpha", clusterkey.Key{}), listen(t, n, bravoAddr, "bravo", clusterkey.Key{})
		defer alpha.Close()
		defer bravo.Close()
		start := time.Now()
		var open []net.Conn
		for range 140 {
			conn, err := n.Host(charlieAddr).Dial(t.Context(), "10.0.0.2:8000")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			io.WriteString(conn, "K") // a first byte, and then nothing
			open = append(open, conn)
			synctest.Wait() // or the network's backlog overflows
		}
		if _, _, err := alpha.Dial(t.Context(), link.Call{Name: "bravo", Addr: "10.0.0.2:8000", Purpose: link.Probe}); err != nil {
			t.Errorf("beside 140 connections of one address: %v", err)
		}
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("140 connections of one address delayed a node for %v", took)
		}
		held := 0
		for _, conn := range open {
			conn.SetReadDeadline(time.Now().Add(time.Millisecond))
			_, err := conn.Read(make([]byte, 1))
			if ne, ok := errors.AsType[net.Error](err); ok && ne.Timeout() {
				held++
			}
		}
		if held != 16 {
			t.Errorf("%d of the 140 are still open, want 16", held)
		}
		// After they were closed, new connections from that address are accepted.
		time.Sleep(5 * time.Second)
		client, err := n.Host(charlieAddr).Dial(t.Context(), "10.0.0.2:8000")
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		dialled := time.Now()
		if _, err := client.Read(make([]byte, 1)); err == nil || time.Since(dialled) < 900*time.Millisecond {
			t.Errorf("a later silent connection: %v after %v, want to be closed after a second", err, time.Since(dialled))
		}
	})
}

// TestDialTimeout: a dial over a cut path fails after five seconds.
func TestDialTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(1)
		defer n.Close()
		alpha, bravo := listen(t, n, alphaAddr, "alpha", clusterkey.Key{}), listen(t, n, bravoAddr, "bravo", clusterkey.Key{})
		defer alpha.Close()
		defer bravo.Close()
		for what, from := range map[string][2]netip.Addr{"there": {alphaAddr, bravoAddr}, "back": {bravoAddr, alphaAddr}} {
			n.Cut(from[0], from[1])
			start := time.Now()
			_, _, err := alpha.Dial(t.Context(), link.Call{Name: "bravo", Addr: "10.0.0.2:8000", Purpose: link.Gossip})
			if took := time.Since(start); err == nil || took != 5*time.Second {
				t.Errorf("cut on the way %s: %v after %v; want an error after 5 s", what, err, took)
			}
			if _, ok := errors.AsType[*link.PeerError](err); !ok {
				t.Errorf("cut on the way %s: %T", what, err)
			}
			n.Heal()
		}
		if _, _, err := alpha.Dial(t.Context(), link.Call{Name: "bravo", Addr: "10.0.0.2:8000", Purpose: link.Probe}); err != nil {
			t.Errorf("after healing: %v", err)
		}
	})
}

// TestAcceptedStreamsHaveNoDeadline: the deadline of the handshake is removed afterwards.
func TestAcceptedStreamsHaveNoDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(1)
		defer n.Close()
		key := clusterkey.New()
		alpha, bravo := listen(t, n, alphaAddr, "alpha", key), listen(t, n, bravoAddr, "bravo", key)
		defer alpha.Close()
		defer bravo.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		conn, _, err := alpha.Dial(ctx, link.Call{Name: "bravo", Addr: "10.0.0.2:8000", Purpose: link.Gossip})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		cancel() // the context limits only the dial
		time.Sleep(time.Hour)
		if _, err := conn.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
			t.Errorf("an hour later: %v", err)
		}
	})
}

// TestReservedConnections: peers can connect although clients of many addresses have filled the port.
func TestReservedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(1)
		defer n.Close()
		alpha, bravo := listen(t, n, alphaAddr, "alpha", clusterkey.Key{}), listen(t, n, bravoAddr, "bravo", clusterkey.Key{})
		defer alpha.Close()
		defer bravo.Close()
		// Each node dials its peers, and so learns their addresses.
		if _, _, err := bravo.Dial(t.Context(), link.Call{Name: "alpha", Addr: "10.0.0.1:8000", Purpose: link.Probe}); err != nil {
			t.Fatal(err)
		}
		refused := 0
		for i := range 40 * 16 {
			client := n.Host(netip.AddrFrom4([4]byte{10, 1, 0, byte(i / 16)}))
			conn, err := client.Dial(t.Context(), "10.0.0.2:8000")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			io.WriteString(conn, "K")
			synctest.Wait()
			conn.SetReadDeadline(time.Now().Add(time.Microsecond))
			_, err = conn.Read(make([]byte, 1))
			if ne, ok := errors.AsType[net.Error](err); !ok || !ne.Timeout() {
				refused++
			}
		}
		if refused < 100 {
			t.Errorf("%d of 640 connections were refused", refused)
		}
		if _, _, err := alpha.Dial(t.Context(), link.Call{Name: "bravo", Addr: "10.0.0.2:8000", Purpose: link.Probe}); err != nil {
			t.Errorf("a peer beside 640 connections: %v", err)
		}
	})
}
