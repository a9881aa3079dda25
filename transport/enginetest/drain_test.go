package enginetest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// drainedPeer: a new connection to a node that has drained accepts no one-way message.
func drainedPeer(t *testing.T, newEngine constructor) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	start := func(name string) (*transport.Messenger, []transport.Address) {
		engine := newEngine(zmtp.Config{Endpoint: "tcp://127.0.0.1:*"})
		m, err := transport.New(transport.Config{Name: name, Engine: engine})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Close() })
		m.Drain(ctx)
		return m, []transport.Address{{Name: name, Endpoint: engine.(interface{ Endpoint() string }).Endpoint()}}
	}
	bravo, toBravo := start("bravo")

	for range 30 { // Send races with the announcement of the drain
		alpha, toAlpha := start("alpha") // it drains too, so Send does not wait for a restart
		bravo.SetPeers(toAlpha)
		alpha.SetPeers(toBravo)
		err := alpha.Send(ctx, "bravo", "note", nil)
		if !errors.Is(err, transport.ErrUnreachable) || outcome.Of(err) != outcome.NotDone || ctx.Err() != nil {
			t.Fatalf("Send returns %v", err)
		}
		alpha.Close()
	}
}
