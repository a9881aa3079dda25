//go:build cgo && libzmq

package enginetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	libzmq "github.com/pebbe/zmq4"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// TestStalledDealer: a client that stops reading blocks no handler, and later gets every reply.
func TestStalledDealer(t *testing.T) {
	long.Test(t)
	for name, newEngine := range engines {
		t.Run(name, func(t *testing.T) {
			m := newServer(t, newEngine, clusterkey.Key{})
			var calls atomic.Int32
			picture := make([]byte, 1<<20)
			err := m.Handle("picture", func(context.Context, transport.Message) (transport.Message, error) {
				calls.Add(1)
				return transport.Message{Body: picture}, nil
			}, transport.Concurrency(2))

			const requests = 400
			s := newSocketOfType(t, libzmq.DEALER, "", clusterkey.CurvePair{})
			s.must(errors.Join(err, s.SetRcvhwm(1), s.Connect(m.endpoint)))
			for range requests {
				s.send("id", "", "picture", "")
			}
			for last := int32(-1); last <= 0 || last != calls.Load(); time.Sleep(500 * time.Millisecond) {
				last = calls.Load()
			}
			if n := calls.Load(); n > 200 {
				t.Errorf("%d pictures wait for the client", n)
			}
			_, err = m.Call(t.Context(), "picture", nil)
			s.must(err)

			for range requests {
				if answer, err := s.RecvMessageBytes(0); err != nil || string(answer[2]) != "ok" {
					t.Fatalf("%.100q, %v", answer, err)
				}
			}
		})
	}
}

// TestProbeRouter: the empty message with which such a socket begins is not a request.
func TestProbeRouter(t *testing.T) {
	eachServer(t, func(t *testing.T, m *server) {
		s := newSocketOfType(t, libzmq.REQ, m.key.CurveServer().Public, m.client)
		s.must(errors.Join(s.SetProbeRouter(1), s.Connect(m.endpoint)))
		for range 2 {
			s.send("shout", "hey")
			s.expectFrames("ok", "HEY")
		}
	})
}

// oneClient is a list of clients whose only entry the test can hide.
type oneClient struct {
	key            string
	listed, loaded atomic.Bool
	asked          atomic.Int32
}

func (c *oneClient) IsLoaded() bool {
	defer c.asked.Add(1)
	return c.loaded.Load()
}

func (c *oneClient) NameOf(key []byte) string {
	if c.listed.Load() && string(key) == c.key {
		return "desk"
	}
	return ""
}

// TestChangingClients: a client that comes before its node has loaded the list is served later,
// although libzmq gives up after a rejection. A removed client is not served.
func TestChangingClients(t *testing.T) {
	for name, newEngine := range engines {
		t.Run(name, func(t *testing.T) {
			key, pair := clusterkey.New(), clusterkey.NewCurvePair()
			public, _ := clusterkey.CurveBytes(pair.Public)
			clients := &oneClient{key: string(public)}
			e := newEngine(zmtp.Config{Endpoint: "tcp://127.0.0.1:*", Key: key, Heartbeat: 50 * time.Millisecond})
			m, err := transport.New(transport.Config{Name: "alpha", Engine: e, Clients: clients})
			if err != nil {
				t.Fatal(err)
			}
			defer m.Close()
			err = m.Handle("who", func(_ context.Context, r transport.Message) (transport.Message, error) {
				return transport.Message{Body: []byte(r.Client)}, nil
			})

			s := newSocketOfType(t, libzmq.DEALER, key.CurveServer().Public, pair)
			s.must(errors.Join(err, s.Connect(e.(interface{ Endpoint() string }).Endpoint())))
			wait.Until(t, "the client has tried", func() bool { return clients.asked.Load() > 0 })
			clients.listed.Store(true)
			clients.loaded.Store(true)
			s.send("", "who", "")
			s.expectFrames("", "ok", "desk")

			clients.listed.Store(false)
			wait.Until(t, "the connection has ended", func() bool { return len(m.ClientConnections()) == 0 })
			s.must(s.SetRcvtimeo(200 * time.Millisecond))
			_, _ = s.SendMessageDontwait("", "who", "") // it fails if libzmq has given up
			if answer, err := s.RecvMessage(0); err == nil && answer[1] == "ok" {
				t.Errorf("a removed client gets %q", answer)
			}
		})
	}
}

// TestPythonSubscriberHasKeepalive: without it, the example would not notice that its node has lost power.
func TestPythonSubscriberHasKeepalive(t *testing.T) {
	if _, err := os.Stat("/proc/net/tcp"); err != nil {
		t.Skip("the test reads the timers of sockets as Linux shows them")
	}
	m := newServer(t, newZMTP, clusterkey.Key{})
	subscriber := process.Start(t, pythonClient(t, need.Pyzmq(t), nil, m.endpoint, "subscribe", "news"))
	awaitPublication(t, subscriber, m.Messenger, "news", "1")

	// The remote port, the state "established", the queues, and the timer "keepalive" with less than 41 s left.
	port, _ := strconv.Atoi(m.endpoint[strings.LastIndexByte(m.endpoint, ':')+1:])
	keepalive := regexp.MustCompile(fmt.Sprintf(`:%04X 01 \S+ 02:00000`, port))
	wait.Until(t, "the subscriber's socket has a keepalive timer", func() bool {
		sockets, _ := os.ReadFile("/proc/net/tcp")
		return keepalive.Match(sockets)
	})
}
