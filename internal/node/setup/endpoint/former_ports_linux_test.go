package endpoint

import (
	"io"
	"log/slog"
	"net"
	"testing"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/testutil/otheruser"
	"github.com/kith-go/kith/peers"
)

// The engine sees a relayed connection as one of the node's own user.
func TestFormerMessagePortChecksTheUser(t *testing.T) {
	listen := func() net.Listener {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ln.Close() })
		return ln
	}

	engine, former := listen(), listen()
	go func() {
		for c, err := engine.Accept(); err == nil; c, err = engine.Accept() {
			c.Write([]byte("greeting"))
			c.Close()
		}
	}()

	for name, tt := range map[string]struct {
		cfg     Config
		dialer  *net.Dialer
		relayed bool
	}{
		"own user":     {Config{}, new(net.Dialer), true},
		"another user": {Config{}, otheruser.Dialer(t), false},
		"insecure":     {Config{Insecure: true}, otheruser.Dialer(t), true},
		"with a key":   {Config{Key: clusterkey.New()}, otheruser.Dialer(t), true},
	} {
		e := &Endpoint{Self: &peers.Peer{Port: uint16(engine.Addr().(*net.TCPAddr).Port)}, cfg: tt.cfg}
		e.cfg.Network, e.cfg.Log = link.System{}, slog.New(slog.DiscardHandler)

		caller, err := tt.dialer.Dial("tcp", former.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer caller.Close()
		accepted, err := former.Accept()
		if err != nil {
			t.Fatal(err)
		}

		e.relayConn(t.Context(), accepted)
		if got, _ := io.ReadAll(caller); (len(got) > 0) != tt.relayed {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
