package peering

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/transport"
)

// A peer closes both connections and dials again. The engine may see the new connection before the
// end of the one that it has dialed.
func TestEndAcceptedSparesNewConnection(t *testing.T) {
	for name, heardLater := range map[string]bool{"old connection": true, "new connection": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dialed, _ := connect(t)
				time.Sleep(time.Second)

				accepted := dialed.node.Accept(new(end), "")
				hello := Greeting{From: transport.Identity{Name: "bravo", Incarnation: 1}, To: "alpha"}
				if err := accepted.Frame(AppendHello(nil, hello), false); err != nil {
					t.Fatal(err)
				}
				if heardLater {
					time.Sleep(time.Second)
					dialed.Heard()
				}

				gone := errors.New("the connection ended")
				dialed.node.EndAccepted(dialed.Session, gone)

				ended := accepted.Cause() == gone
				probed := slices.ContainsFunc(accepted.Next(), func(m Message) bool { return m.Frame[Headroom] == FrameBeat })
				if ended != heardLater || probed == heardLater {
					t.Errorf("the accepted session has ended: %t, was probed: %t", ended, probed)
				}
			})
		})
	}
}
