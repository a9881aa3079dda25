//go:build cgo && libzmq

package enginetest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// An engine that dials on demand accepts every peer, and can hang up and dial again.
func TestDialOnDemand(t *testing.T) {
	eachEngine(t, func(t *testing.T, newEngine constructor) {
		key := withKey(clusterkey.New())
		alpha, bravo := newEngine.Start(t, "alpha", 1, key), newEngine.Start(t, "bravo", 1, key)
		engine := alpha.Engine.(transport.OnDemandEngine)
		engine.DialOnDemand()
		bravo.Engine.(transport.OnDemandEngine).DialOnDemand()

		alpha.SetPeers([]transport.Address{bravo.Address()})
		engine.Dial("bravo")
		wait.Until(t, "bravo refuses alpha", func() bool {
			alpha.mu.Lock()
			defer alpha.mu.Unlock()
			return errors.Is(alpha.failed["bravo"], transport.ErrNotAdmitted)
		})
		bravo.SetPeers([]transport.Address{alpha.Address()})

		for round := 1; round <= 3; round++ {
			var latest *engineConn
			wait.Until(t, "alpha has a new connection", func() bool {
				alpha.mu.Lock()
				defer alpha.mu.Unlock()
				if len(alpha.conns) == round {
					latest = alpha.conns[round-1]
				}
				return latest != nil
			})
			if !latest.Remote.Dialed {
				t.Fatal("bravo has dialed")
			}

			engine.HangUp("bravo")
			if err := latest.End(); !errors.Is(err, transport.ErrUnreachable) {
				t.Errorf("the connection ended with %v", err)
			}
			engine.Dial("bravo")
		}
	})
}

func TestFleetOnSockets(t *testing.T) {
	eachEngine(t, func(t *testing.T, newEngine constructor) {
		f, key := &fleet{T: t}, clusterkey.New()
		for i := range 4 {
			engine := newEngine(zmtp.Config{Endpoint: "tcp://127.0.0.1:*", Key: key, Heartbeat: time.Minute})
			n := &fleetNode{name: fmt.Sprint("n", i)}
			var err error
			n.Messenger, err = transport.New(transport.Config{Name: n.name, Engine: engine})
			f.must(err)
			defer n.Close()

			address := transport.Address{Name: n.name, Endpoint: engine.(interface{ Endpoint() string }).Endpoint()}
			f.nodes, f.routes = append(f.nodes, n), append(f.routes, transport.Route{Address: address, OnDemand: i > 0})
		}
		f.announce()
		for _, n := range f.nodes {
			f.must(n.Peer("n0").Await(f.ctx()))
		}

		sub := f.subscribe(f.nodes[1], "news")
		f.publish(f.nodes[2], "hello")
		f.expect(sub, f.nodes[2], "hello")

		f.must(f.nodes[3].Handle("sum", echo))
		wait.NoError(t, func() error {
			_, err := f.nodes[1].Call(context.Background(), "sum", nil)
			return err
		})
		if dialed := []int{f.nodes[0].dialed(), f.nodes[1].dialed(), f.nodes[2].dialed()}; fmt.Sprint(dialed) != "[0 2 1]" {
			t.Errorf("the hub, the caller and the publisher have dialed %v connections", dialed)
		}
	})
}
