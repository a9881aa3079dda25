package zmtp

import (
	"io"
	"log/slog"
	"net"
	"testing"

	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/internal/peering"
)

type noLink struct{}

func (noLink) Wake()               {}
func (noLink) Close()              {}
func (noLink) Receive(_, _ []byte) {}
func (noLink) Closed(error)        {}

// tcpPair returns both ends of a connection.
func tcpPair(t *testing.T) (accepted, dialed *net.TCPConn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	d, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	a, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	return a.(*net.TCPConn), d.(*net.TCPConn)
}

// TestIdleMemory: an encrypted connection does not keep the memory of a large message.
func TestIdleMemory(t *testing.T) {
	const size = 2 << 20
	node, err := peering.NewNode(peering.Config{}, transport.Setup{
		Self: transport.Identity{Name: "alpha"}, MaxPacket: 2 * size, MaxBacklog: 2 * size, Log: slog.New(slog.DiscardHandler),
		OnOpen: func(transport.Conn, transport.Remote) transport.Receiver { return noLink{} },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	s := node.Accept(noLink{}, "")
	if err := s.Frame([]byte("\x01"), false); err != nil { // from a client, whose replies are not split
		t.Fatal(err)
	}
	if err := s.Send(transport.Packet{Head: []byte("\x02"), Body: make([]byte, size)}); err != nil {
		t.Fatal(err)
	}

	near, far := tcpPair(t)
	received := make(chan []byte)
	go func() {
		all, _ := io.ReadAll(far)
		received <- all
	}()
	client, server := handshake(t)
	w := writer{tcp: near, session: s, cipher: server}
	err = w.flush()
	near.Close()
	if all := <-received; err != nil || len(all) < size {
		t.Fatalf("%d bytes arrived, %v", len(all), err)
	}
	if cap(w.joined) > 0 || cap(server.plaintext) > 0 || w.buffers[0] != nil {
		t.Errorf("the writer keeps buffers of %d, %d and %d bytes", cap(w.joined), cap(server.plaintext), cap(w.buffers[0]))
	}

	sealed := server.seal(nil, 0, make([]byte, size))
	if _, frame, err := client.open(sealed[maxHeader:]); err != nil || len(frame) != size {
		t.Fatalf("decrypted %d bytes, %v", len(frame), err)
	}
	if n := cap(client.decrypted); n > maxSealedBuffer {
		t.Errorf("the reader keeps a buffer of %d bytes", n)
	}
}
