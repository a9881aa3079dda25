//go:build cgo && libzmq

package enginetest

import (
	"bytes"
	"errors"
	"testing"
	"time"

	libzmq "github.com/pebbe/zmq4"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/internal/peering"
	"github.com/kith-go/kith/transport/zmtp"
)

// eachEngine runs a test with each engine.
func eachEngine(t *testing.T, test func(t *testing.T, newEngine constructor)) {
	for name, newEngine := range engines {
		t.Run(name, func(t *testing.T) { test(t, newEngine) })
	}
}

func listed(t *testing.T, names ...string) (list []transport.Address) {
	for _, name := range names {
		list = append(list, transport.Address{Name: name, Endpoint: freeEndpoint(t)})
	}
	return list
}

func randomPair(t *testing.T) clusterkey.CurvePair {
	public, private, err := libzmq.NewCurveKeypair()
	if err != nil {
		t.Fatal(err)
	}
	return clusterkey.CurvePair{Public: public, Secret: private}
}

const handshakeEvents = libzmq.EVENT_HANDSHAKE_SUCCEEDED | libzmq.EVENT_HANDSHAKE_FAILED_AUTH |
	libzmq.EVENT_HANDSHAKE_FAILED_PROTOCOL | libzmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL | libzmq.EVENT_DISCONNECTED

// TestUnknownKey: the handshake fails with an unknown key. The server's public key is not secret, since every
// client has it.
func TestUnknownKey(t *testing.T) {
	key := clusterkey.New()
	server := key.CurveServer().Public
	eachEngine(t, func(t *testing.T, newEngine constructor) {
		clients := func(c *zmtp.Config, _ *transport.Setup) { c.Clients = []string{"dashboard"} }
		n := newEngine.Start(t, "alpha", 1, withKey(key), clients)
		n.SetPeers(listed(t, "bravo"))
		check := func(name, server string, pair clusterkey.CurvePair, want ...libzmq.Event) {
			t.Run(name, func(t *testing.T) {
				s := newSocket(t, server, pair)
				events := s.monitor(handshakeEvents)
				s.must(s.Connect(n.Endpoint()))
				event, _, _, err := events.RecvEvent(0)
				if err != nil || event != want[0] && (len(want) == 1 || event != want[1]) {
					t.Errorf("got %v, %v; want %v", event, err, want)
				}
			})
		}
		check("a random key", server, randomPair(t), libzmq.EVENT_HANDSHAKE_FAILED_AUTH)
		check("a client not on the list", server, key.CurveClient("intruder"), libzmq.EVENT_HANDSHAKE_FAILED_AUTH)
		check("a node not on the list", server, key.CurveNode("zulu"), libzmq.EVENT_HANDSHAKE_FAILED_AUTH)
		check("the server's own", server, key.CurveServer(), libzmq.EVENT_HANDSHAKE_FAILED_AUTH)
		check("a client on the list", server, key.CurveClient("dashboard"), libzmq.EVENT_HANDSHAKE_SUCCEEDED)
		check("a node on the list", server, key.CurveNode("bravo"), libzmq.EVENT_HANDSHAKE_SUCCEEDED)
		n.SetPeers(nil)
		check("a removed node", server, key.CurveNode("bravo"), libzmq.EVENT_HANDSHAKE_FAILED_AUTH)
		failed := []libzmq.Event{libzmq.EVENT_HANDSHAKE_FAILED_PROTOCOL, libzmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL}
		check("another server key", randomPair(t).Public, key.CurveClient("dashboard"), failed...)
		check("no key", "", clusterkey.CurvePair{}, failed...)
	})
}

// refused waits for a refusal.
func (s *socket) refused(why peering.Reason) {
	s.t.Helper()
	frame, err := s.RecvBytes(0)
	s.must(err)
	refusal, err := peering.ParseRefusal(frame)
	if err != nil || refusal.Reason != why {
		s.t.Fatalf("got %q (%v), want a refusal for reason %d", frame, err, why)
	}
}

func hello(name string, incarnation uint64, to string) []byte {
	from := transport.Identity{Name: name, Incarnation: incarnation}
	return peering.AppendHello(nil, peering.Greeting{From: from, Heartbeat: time.Hour, To: to})
}

func TestHello(t *testing.T) {
	eachEngine(t, func(t *testing.T, newEngine constructor) {
		t.Run("null", func(t *testing.T) { testHello(t, newEngine, clusterkey.Key{}) })
		t.Run("curve", func(t *testing.T) { testHello(t, newEngine, clusterkey.New()) })
	})
}

func testHello(t *testing.T, newEngine constructor, key clusterkey.Key) {
	n := newEngine.Start(t, "alpha", 5, withKey(key))
	n.SetPeers(listed(t, "bravo", "charlie"))
	var pair clusterkey.CurvePair
	unlisted := peering.RefusedUnlisted
	if !key.IsZero() {
		pair, unlisted = key.CurveNode("bravo"), peering.RefusedIdentity
	}
	dial := func(first []byte) *socket {
		s := newSocket(t, key.CurveServer().Public, pair)
		s.must(s.Connect(n.Endpoint()))
		s.send(first)
		return s
	}
	other := hello("bravo", 1, "alpha")
	other[1] = 99
	for _, c := range []struct {
		frame []byte
		why   peering.Reason
	}{
		{hello("bravo", 1, "zulu"), peering.RefusedReceiver},
		{hello("alpha", 1, "alpha"), peering.RefusedIdentity},
		{hello("zulu", 1, "alpha"), unlisted},
		{other, peering.RefusedVersion},
		{[]byte{peering.FrameHello}, peering.RefusedVersion},
		{[]byte{peering.FrameBundle, 1, 2, 3}, peering.RefusedNoHello},
		{[]byte{191}, peering.RefusedNoHello},
	} {
		dial(c.frame).refused(c.why)
	}
	if !key.IsZero() {
		dial(hello("charlie", 1, "alpha")).refused(peering.RefusedIdentity) // with bravo's key
		dial(head(1, 1, 0, "x")).refused(peering.RefusedIdentity)           // a client's message with a node's key
		dial([]byte{}).refused(peering.RefusedIdentity)                     // a client's probe with a node's key
	}
	s := dial(hello("bravo", 7, "alpha"))
	welcome := peering.AppendWelcome(nil, peering.Greeting{From: n.Self, Heartbeat: time.Second})
	if frame, err := s.RecvBytes(0); err != nil || !bytes.Equal(frame, welcome) {
		t.Fatalf("got %q, %v, want a welcome", frame, err)
	}
	first := n.Open("bravo's connection", func(r transport.Remote) bool { return r.Incarnation == 7 })
	dial(hello("bravo", 6, "alpha")).refused(peering.RefusedStale)
	dial(hello("bravo", 8, "alpha"))
	if cause := first.End(); cause != transport.ErrPeerRestarted {
		t.Errorf("the connection of the earlier incarnation ended with %v", cause)
	}
}

// TestMalformedFrames: malformed frames of a peer end its connection.
func TestMalformedFrames(t *testing.T) {
	eachEngine(t, func(t *testing.T, newEngine constructor) {
		for name, frames := range map[string][]any{
			"plain form":             {"\x01head", "body"},
			"empty frame":            {""},
			"empty bundle":           {[]byte{peering.FrameBundle}},
			"truncated bundle":       {[]byte{peering.FrameBundle, 0, 9, 0, 0, 0, 0, 1}},
			"invalid head":           {[]byte{peering.FrameBundle, 0, 1, 0, 0, 0, 0, 200}},
			"single without a size":  {[]byte{peering.FrameSingle, 0, 0}, "body"},
			"single without a head":  {[]byte{peering.FrameSingle, 0, 0, 0, 4}, "body"},
			"single without a body":  {[]byte{peering.FrameSingle, 0, 0, 0, 4, 1}},
			"more than it said":      {[]byte{peering.FrameSingle, 0, 0, 0, 3, 1}, "body"},
			"incomplete packet":      {[]byte{peering.FrameSingle, 0, 0, 0, 5, 1}, "body"},
			"part of nothing":        {[]byte{peering.FramePart}, "body"},
			"unknown kind":           {[]byte{250}},
			"wrong acknowledgement":  {[]byte{peering.FrameAck, 0, 0, 0, 0, 0, 0, 0, 1}},
			"second hello":           {hello("bravo", 1, "alpha")},
			"larger than any packet": {[]byte{peering.FrameSingle, 0, 0x10, 0, 1, 1}, "x"},
		} {
			t.Run(name, func(t *testing.T) {
				small := func(_ *zmtp.Config, s *transport.Setup) { s.MaxPacket = 1 << 20 }
				n := newEngine.Start(t, "alpha", 1, small)
				n.SetPeers(listed(t, "bravo"))
				s := newSocket(t, "", clusterkey.CurvePair{})
				s.must(s.Connect(n.Endpoint()))
				s.send(hello("bravo", 1, "alpha"))
				c := n.Open("bravo's connection", func(r transport.Remote) bool { return r.Name == "bravo" })
				s.send(frames...)
				if name == "incomplete packet" {
					s.send([]byte{peering.FrameBundle, 0, 1, 0, 0, 0, 0, 1})
				}
				if cause := c.End(); cause == nil || errors.Is(cause, transport.ErrClosed) {
					t.Errorf("ended with %v", cause)
				}
			})
		}
	})
}
