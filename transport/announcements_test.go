package transport_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/testutil/messagenet"
	"github.com/kith-go/kith/transport"
)

// hubAddress is the first address of a network.
var hubAddress = transport.Address{Name: "hub", Endpoint: "tcp://10.0.0.1:7318"}

// withPair runs a test with two connected nodes in virtual time. In a fleet, "edge" is not a hub.
func withPair(t *testing.T, fleet bool, hub, edge transport.Limits, test func(*testing.T, nodes)) {
	synctest.Test(t, func(t *testing.T) {
		network, n := messagenet.New(t), nodes{}
		routes := []transport.Route{{Address: network.Address("hub")}, {Address: network.Address("edge"), OnDemand: fleet}}
		for name, limits := range map[string]transport.Limits{"hub": hub, "edge": edge} {
			m, err := transport.New(transport.Config{Name: name, Engine: network.Engine(name), Limits: limits})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = m.Close() })

			m.SetRoutes(routes)
			n[name] = m
		}

		time.Sleep(10 * time.Second)
		test(t, n)
	})
}

func device(i int) string { return fmt.Sprintf("device/%04d", i) }

// wantCall checks which node replies to a call; "" stands for ErrNoHandler.
func (n nodes) wantCall(t *testing.T, from, subject, want string) {
	t.Helper()
	reply, err := n[from].Call(t.Context(), subject, nil)
	if string(reply.Body) != want || want == "" && !errors.Is(err, transport.ErrNoHandler) {
		t.Fatalf("call %s: got %q, %v; want %q", subject, reply.Body, err, want)
	}
}

func TestHandlerChangeHasConstantSize(t *testing.T) {
	for _, fleet := range []bool{false, true} {
		withPair(t, fleet, transport.Limits{}, transport.Limits{}, func(t *testing.T, n nodes) {
			sent := func() (bytes uint64) {
				synctest.Wait()
				for _, p := range n["edge"].Stats().Peers {
					bytes += p.BytesOut
				}
				return bytes
			}
			cost := func() uint64 {
				before := sent()
				n.handle(t, "edge", "extra")
				synctest.Wait()
				n["edge"].Unhandle("extra")
				return sent() - before
			}

			n.wantCall(t, "hub", "extra", "")
			few := cost()
			for i := range 1000 {
				n.handle(t, "edge", device(i))
			}
			if many := cost(); few == 0 || many > 2*few {
				t.Errorf("fleet: %t: %d bytes alone, and %d beside 1,000 handlers", fleet, few, many)
			}
		})
	}
}

// Bursts are shorter or longer than the log of changes. In a mesh they arrive without any delay.
func TestCallsFollowHandlerChanges(t *testing.T) {
	for _, fleet := range []bool{false, true} {
		withPair(t, fleet, transport.Limits{}, transport.Limits{}, func(t *testing.T, n nodes) {
			random, best := rand.New(rand.NewPCG(1, 2)), make([]string, 8)
			for i := range best {
				n.handle(t, "hub", device(i))
				best[i] = "hub"
			}

			for burst := range 30 {
				for range burst {
					i := random.IntN(len(best))
					n["edge"].Unhandle(device(i))
					best[i] = "hub"
					switch random.IntN(3) {
					case 0:
						n.handle(t, "edge", device(i), transport.Priority(0))
						best[i] = "edge"
					case 1:
						n.handle(t, "edge", device(i), transport.Priority(99))
					}
				}

				if synctest.Wait(); fleet {
					time.Sleep(time.Second)
				}
				for i, want := range best {
					n.wantCall(t, "hub", device(i), want)
				}
			}
		})
	}
}

func TestHandlerBeyondLimit(t *testing.T) {
	for fleet, limits := range map[bool][2]transport.Limits{
		true:  {{Prefixes: 10}, {}},
		false: {{Message: 300}, {Message: 300}}, // too small for the list
	} {
		withPair(t, fleet, limits[0], limits[1], func(t *testing.T, n nodes) {
			const last = 30
			for i := range last + 1 {
				n.handle(t, "edge", device(i))
				synctest.Wait()
			}
			n.wantCall(t, "hub", device(last), "")

			for i := range last {
				n["edge"].Unhandle(device(i))
			}
			time.Sleep(10 * time.Second)
			n.wantCall(t, "hub", device(last), "edge")
		})
	}
}

func TestCalledSubjectBeyondLimit(t *testing.T) {
	const limit = 10
	withPair(t, true, transport.Limits{Prefixes: limit}, transport.Limits{}, func(t *testing.T, n nodes) {
		n.handle(t, "hub", "f")
		for i := range limit {
			n.wantCall(t, "edge", device(i), "")
		}
		n.wantCall(t, "edge", "f", "")

		for range 30 { // the other lookups end, and this one stays in use
			_, _ = n["edge"].Call(t.Context(), "f", nil)
			time.Sleep(time.Second)
		}
		n.wantCall(t, "edge", "f", "hub")
	})
}

func TestSubscriptionBeyondLimit(t *testing.T) {
	for _, fleet := range []bool{false, true} {
		withPair(t, fleet, transport.Limits{Prefixes: 1}, transport.Limits{}, func(t *testing.T, n nodes) {
			soon := func() context.Context {
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				t.Cleanup(cancel)
				return ctx
			}
			var subs []*transport.Subscription
			for _, prefix := range []string{"first", "excess", "excess"} {
				s, err := n["edge"].Subscribe(prefix)
				if err != nil {
					t.Fatal(err)
				}
				subs = append(subs, s)
				synctest.Wait()
			}
			wantLag := func() {
				t.Helper()
				for _, s := range subs[1:] {
					_, err := s.Next(soon())
					if lag, ok := errors.AsType[*transport.LagError](err); !ok || lag.Peer != "hub" {
						t.Fatalf("got %v, want a LagError about hub", err)
					}
				}
			}

			wantLag()
			if err := subs[1].Ready(soon()); !errors.Is(err, transport.ErrTimedOut) || !strings.Contains(err.Error(), "Limits.Prefixes") {
				t.Errorf("Ready beyond the limit: %v", err)
			}

			subs[0].Close()
			if err := subs[1].Ready(soon()); err != nil {
				t.Fatal(err)
			}
			wantLag()
			if _, err := n["hub"].Publish(t.Context(), "excess", nil); err != nil {
				t.Fatal(err)
			}
			if m, err := subs[1].Next(soon()); err != nil || m.Peer != "hub" {
				t.Errorf("got %+v, %v", m, err)
			}
		})
	}
}

// No hub returns a publication to its publisher, so none could report that it is missing.
func TestOwnPublicationRightAfterSubscribe(t *testing.T) {
	for _, fleet := range []bool{false, true} {
		withPair(t, fleet, transport.Limits{}, transport.Limits{}, func(t *testing.T, n nodes) {
			for name, node := range n {
				for range 20 {
					s, err := node.Subscribe("news")
					if err != nil {
						t.Fatal(err)
					}
					if _, err := node.Publish(t.Context(), "news", []byte(name)); err != nil {
						t.Fatal(err)
					}
					s.Close()

					arrived := 0
					for m, err := range s.All(t.Context()) {
						if err == nil && string(m.Body) == name {
							arrived++
						}
					}
					if arrived != 1 {
						t.Fatalf("fleet %v: %s has got its publication %d times", fleet, name, arrived)
					}
				}
			}
		})
	}
}

func TestSubscriptionBeforeRoutesBeginsWithReady(t *testing.T) {
	withPair(t, false, transport.Limits{}, transport.Limits{}, func(t *testing.T, n nodes) {
		n["edge"].SetRoutes(nil)
		if _, err := n["hub"].Publish(t.Context(), "news", nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)

		s, err := n["edge"].Subscribe("news")
		if err != nil {
			t.Fatal(err)
		}
		n["edge"].SetRoutes([]transport.Route{{Address: hubAddress}})
		if err := s.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := n["hub"].Publish(t.Context(), "news", nil); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Next(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
