package zmtp

import (
	"io"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/net/connlimit"
	"github.com/kith-go/kith/transport"
)

// TestConnectionLimit: connections beyond the limit are closed. New ones are accepted when others have ended.
func TestConnectionLimit(t *testing.T) {
	e := New(Config{Endpoint: "tcp://127.0.0.1:*"})
	e.limit = connlimit.New(5, 100)
	if err := e.Start(transport.Setup{Self: transport.Identity{Name: "alpha"}, Log: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	dial := func() net.Conn {
		c, err := net.Dial("tcp", e.listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	// greeted reports whether the node serves the connection.
	greeted := func(c net.Conn) bool {
		_ = c.SetReadDeadline(time.Now().Add(20 * time.Second))
		_, err := io.ReadFull(c, make([]byte, greetingSize))
		return err == nil
	}
	var open []net.Conn
	for range 5 {
		open = append(open, dial())
		if !greeted(open[len(open)-1]) {
			t.Fatal("a connection within the limit is closed")
		}
	}
	for range 20 {
		if greeted(dial()) {
			t.Fatal("a connection beyond the limit is served")
		}
	}
	open[0].Close()
	for deadline := time.Now().Add(20 * time.Second); !greeted(dial()); {
		if time.Now().After(deadline) {
			t.Fatal("no connection is served after one has ended")
		}
	}
}
