//go:build cgo && libzmq

package enginetest

import (
	"context"
	"encoding/binary"
	"errors"
	"strings"
	"testing"
	"time"

	libzmq "github.com/pebbe/zmq4"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// server is a node that admits a client named dashboard.
type server struct {
	*transport.Messenger
	endpoint string
	key      clusterkey.Key
	client   clusterkey.CurvePair
	takesSUB bool
}

// eachServer runs a test with a server of each engine, without and with a key.
func eachServer(t *testing.T, test func(t *testing.T, s *server)) {
	for name, newEngine := range engines {
		t.Run(name+"/null", func(t *testing.T) { test(t, newServer(t, newEngine, clusterkey.Key{})) })
		t.Run(name+"/curve", func(t *testing.T) { test(t, newServer(t, newEngine, clusterkey.New())) })
	}
}

func newServer(t *testing.T, newEngine constructor, key clusterkey.Key) *server {
	t.Helper()
	return newNamedServer(t, "alpha", newEngine, key)
}

func newNamedServer(t *testing.T, name string, newEngine constructor, key clusterkey.Key) *server {
	t.Helper()
	e := newEngine(zmtp.Config{Endpoint: "tcp://127.0.0.1:*", Key: key, Clients: []string{"dashboard"}})
	m, err := transport.New(transport.Config{Name: name, Engine: e, Limits: transport.Limits{Message: 1 << 20}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	err = m.Handle("shout", func(_ context.Context, r transport.Message) (transport.Message, error) {
		if r.Peer != "" {
			t.Errorf("a request of a client comes from %q", r.Peer)
		}
		if len(r.Body) == 0 {
			return transport.Message{}, transport.Coded("empty", errors.New("nothing to shout"))
		}
		return transport.Message{Body: []byte(strings.ToUpper(string(r.Body)))}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	s := &server{Messenger: m, endpoint: e.(interface{ Endpoint() string }).Endpoint(), key: key}
	_, s.takesSUB = e.(*zmtp.Engine)
	if !key.IsZero() {
		s.client = key.CurveClient("dashboard")
	}
	return s
}

// socket is a DEALER in a context of its own, as any program may have.
type socket struct {
	*libzmq.Socket
	t *testing.T
}

// newSocket returns a DEALER that is not connected yet. It uses CURVE if there is a key pair.
func newSocket(t *testing.T, server string, pair clusterkey.CurvePair) *socket {
	t.Helper()
	return newSocketOfType(t, libzmq.DEALER, server, pair)
}

func newSocketOfType(t *testing.T, kind libzmq.Type, server string, pair clusterkey.CurvePair) *socket {
	t.Helper()
	ctx, err := libzmq.NewContext()
	if err != nil {
		t.Fatal(err)
	}
	z, err := ctx.NewSocket(kind)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = z.SetLinger(0)
		z.Close()
		_ = ctx.Term()
	})
	s := &socket{z, t}
	s.must(z.SetRcvtimeo(20 * time.Second))
	if pair.Public != "" {
		s.must(errors.Join(z.SetCurveServerkey(server), z.SetCurvePublickey(pair.Public), z.SetCurveSecretkey(pair.Secret)))
	}
	return s
}

func (s *server) dial(t *testing.T) *socket {
	t.Helper()
	z := newSocket(t, s.key.CurveServer().Public, s.client)
	z.must(z.Connect(s.endpoint))
	return z
}

func (s *socket) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *socket) send(frames ...any) {
	s.t.Helper()
	_, err := s.SendMessage(frames...)
	s.must(err)
}

// head returns a head as docs/reference/wire.md describes it.
func head(kind byte, id uint64, value uint32, subject string) []byte {
	h := binary.BigEndian.AppendUint64([]byte{kind, 0}, id)
	h = binary.BigEndian.AppendUint32(h, value)
	return append(binary.BigEndian.AppendUint16(h, uint16(len(subject))), subject...)
}

func (s *socket) expect(kind byte, id uint64, value uint32, subject, body string) {
	s.t.Helper()
	frames, err := s.RecvMessageBytes(0)
	if err != nil || len(frames) != 2 || string(frames[0]) != string(head(kind, id, value, subject)) || string(frames[1]) != body {
		s.t.Fatalf("got %.200q, %v; want kind %d, id %d, value %d, %q and %.40q", frames, err, kind, id, value, subject, body)
	}
}

// TestClientProtocol exchanges the messages of clients that docs/reference/wire.md describes.
func TestClientProtocol(t *testing.T) {
	eachServer(t, func(t *testing.T, m *server) {
		s := m.dial(t)
		s.send(head(1, 7, 20_000, "shout"), "hey")
		s.expect(2, 7, 0, "", "HEY")
		s.send(head(1, 8, 0, "shout")) // without a body frame
		s.expect(3, 8, 1, "empty", "nothing to shout")
		s.send(head(1, 9, 0, "nobody"), "x")
		frames, err := s.RecvMessageBytes(0)
		if err != nil || len(frames) != 2 || frames[0][0] != 3 || binary.BigEndian.Uint32(frames[0][10:]) != 3 {
			t.Fatalf("a request without a handler: %q, %v", frames, err)
		}
		s.send(head(7, 10, 0, "news."))
		s.expect(9, 10, 0, "", "")
		if n, err := m.Publish(t.Context(), "news.today", []byte("good")); n != 1 || err != nil {
			t.Errorf("published to %d, %v", n, err)
		}
		s.expect(6, 0, 0, "news.today", "good")
		_, _ = m.Publish(t.Context(), "gossip", nil)
		s.send(head(1, 11, 0, "shout"), strings.Repeat("x", 1<<20))
		s.expect(2, 11, 0, "", strings.Repeat("X", 1<<20))
		s.send(head(1, 12, 0, "shout"), "two", "frames", "too many")
		s.expect(2, 12, 0, "", "TWO")
	})
}

// TestClientDisconnects: the node forgets the subscriptions of a client that has disconnected.
func TestClientDisconnects(t *testing.T) {
	eachServer(t, func(t *testing.T, m *server) {
		s := m.dial(t)
		s.send(head(7, 1, 0, ""))
		s.expect(9, 1, 0, "", "")
		if n, _ := m.Publish(t.Context(), "x", nil); n != 1 {
			t.Fatalf("published to %d", n)
		}
		s.must(errors.Join(s.SetLinger(0), s.Close()))
		for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(time.Millisecond) {
			if n, _ := m.Publish(t.Context(), "x", nil); n == 0 {
				return
			}
			if time.Now().After(deadline) {
				t.Fatal("the client is still subscribed")
			}
		}
	})
}

// TestClientHeartbeats: a client whose socket sends heartbeats of ZMTP stays connected.
func TestClientHeartbeats(t *testing.T) {
	long.Test(t)
	eachServer(t, func(t *testing.T, m *server) {
		s := newSocket(t, m.key.CurveServer().Public, m.client)
		s.must(errors.Join(s.SetHeartbeatIvl(20*time.Millisecond), s.SetHeartbeatTimeout(2*time.Second), s.SetHeartbeatTtl(2*time.Second)))
		events := s.monitor(libzmq.EVENT_DISCONNECTED)
		s.must(events.SetRcvtimeo(3 * time.Second))
		s.must(s.Connect(m.endpoint))
		s.send(head(1, 1, 0, "shout"), "x")
		s.expect(2, 1, 0, "", "X")
		if event, _, _, err := events.RecvEvent(0); err == nil {
			t.Errorf("without other messages: %v", event)
		}
		s.send(head(1, 2, 0, "shout"), "y")
		s.expect(2, 2, 0, "", "Y")
	})
}

// monitor returns a socket that receives the given events.
func (s *socket) monitor(events libzmq.Event) *libzmq.Socket {
	s.t.Helper()
	s.must(s.Monitor("inproc://monitor", events))
	ctx, err := s.Context()
	s.must(err)
	monitor, err := ctx.NewSocket(libzmq.PAIR)
	s.must(err)
	s.t.Cleanup(func() { _ = s.Monitor("", 0); monitor.Close() })
	s.must(errors.Join(monitor.SetRcvtimeo(20*time.Second), monitor.Connect("inproc://monitor")))
	return monitor
}
