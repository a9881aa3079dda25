package link

import (
	"encoding/binary"
	"net"
	"sync"
	"testing"

	"github.com/kith-go/kith/clusterkey"
)

// socketPipe returns a pipe over the system's network, and the other end of its connection.
func socketPipe(t *testing.T, cfg PipeConfig) (*Pipe, net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	up := make(chan struct{})
	connected := sync.OnceFunc(func() { close(up) })
	cfg.OnUp = func(string, Identity) { connected() }
	cfg.Dial = dialListener(l)
	p := NewPipe(cfg)
	t.Cleanup(p.Close)
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	<-up
	return p, conn
}

// TestSendersWrite: the senders and the pipe's goroutine take turns in writing frames to a socket, and
// none is lost, damaged or reordered.
func TestSendersWrite(t *testing.T) {
	const senders, each = 4, 3000
	p, conn := socketPipe(t, PipeConfig{})
	var wg sync.WaitGroup
	defer wg.Wait()
	for s := range senders {
		wg.Go(func() {
			for i := range each {
				body := make([]byte, 8+i%9000)
				binary.BigEndian.PutUint64(body, uint64(i))
				if !p.Send(Kind(s), body) {
					t.Error("Send returned false")
				}
			}
		})
	}
	r := NewFrameReader(conn, Route{})
	var next [senders]int
	for range senders * each {
		kind, body, err := r.Read()
		if err != nil {
			t.Fatal(err)
		}
		if i := int(binary.BigEndian.Uint64(body)); i != next[kind] || len(body) != 8+i%9000 {
			t.Fatalf("sender %d: frame %d with %d bytes after %d", kind, i, len(body), next[kind]-1)
		}
		next[kind]++
	}
	wg.Wait()
}

// TestStoppedReader: when the peer stops reading, Send returns false at some time and never blocks.
func TestStoppedReader(t *testing.T) {
	down := make(chan error, 1)
	p, _ := socketPipe(t, PipeConfig{MaxQueue: 1 << 20, OnDown: func(err error) {
		select {
		case down <- err:
		default:
		}
	}})
	for p.Send(KindRaft, make([]byte, 1000)) {
	}
	if !p.Up() { // a write that waits ends the connection after a while
		t.Errorf("the connection ended: %v", <-down)
	}
	if q := p.Queued(); q < 1<<19 {
		t.Errorf("refused before the queue was full: %d bytes", q)
	}
}

// TestUnsentBytes: unsent finds the socket of a connection with and without TLS.
func TestUnsentBytes(t *testing.T) {
	for mode, key := range map[string]clusterkey.Key{"plain": {}, "key": clusterkey.New()} {
		t.Run(mode, func(t *testing.T) {
			accepted := make(chan struct{})
			var links [2]*Link
			for i, name := range []string{"alpha", "bravo"} {
				l, err := Listen(t.Context(), Config{
					Network: System{}, Bind: "127.0.0.1:0", Cluster: "test", Name: name, Key: key,
					OnStream: func(conn net.Conn, _ Hello) { <-accepted },
				})
				if err != nil {
					t.Fatal(err)
				}
				defer l.Close()
				l.Bind("00112233445566778899aabbccddeeff", uint64(i+1))
				links[i] = l
			}
			defer close(accepted)
			conn, _, err := links[0].Dial(t.Context(), Call{Name: "bravo", Addr: links[1].Addr().String(), Purpose: Raft, RaftID: 2})
			if err != nil {
				t.Fatal(err)
			}
			defer HangUp(conn)
			ask := unsent(conn)
			if ask == nil {
				t.Fatal("no socket was found")
			}
			for n, err := ask(); n == 0; n, err = ask() { // the listener does not read
				if err != nil {
					t.Fatal(err)
				}
				conn.Write(make([]byte, 1<<20))
			}
			HangUp(conn)
			if _, err := ask(); err == nil {
				t.Error("no error for a closed socket")
			}
		})
	}
}
