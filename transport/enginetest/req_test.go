//go:build cgo && libzmq

package enginetest

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	libzmq "github.com/pebbe/zmq4"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/transport"
)

// eachREQ runs a test with a connected REQ socket, without and with request IDs.
func eachREQ(t *testing.T, test func(t *testing.T, m *server, s *socket)) {
	for correlate, name := range []string{"plain", "correlate"} {
		t.Run(name, func(t *testing.T) {
			eachServer(t, func(t *testing.T, m *server) {
				s := newSocketOfType(t, libzmq.REQ, m.key.CurveServer().Public, m.client)
				s.must(errors.Join(s.SetReqCorrelate(correlate), s.Connect(m.endpoint)))
				test(t, m, s)
			})
		})
	}
}

func TestREQ(t *testing.T) {
	eachREQ(t, func(t *testing.T, _ *server, s *socket) {
		for range 3 {
			s.send(head(1, 7, 20_000, "shout"), "hey")
			s.expect(2, 7, 0, "", "HEY")
		}
		s.send(head(1, 8, 0, "shout"))
		s.expect(3, 8, 1, "empty", "nothing to shout")
		s.send(head(1, 9, 0, "shout"), strings.Repeat("x", 1<<20))
		s.expect(2, 9, 0, "", strings.Repeat("X", 1<<20))
		s.send(head(1, 10, 0, "shout"), "two", "frames", "too many")
		s.expect(2, 10, 0, "", "TWO")
	})
}

// TestREQOtherMessages: each binary message that has no reply gets an error, and the socket remains usable.
func TestREQOtherMessages(t *testing.T) {
	eachREQ(t, func(t *testing.T, m *server, s *socket) {
		for _, tc := range []struct {
			frames []any
			cause  string
		}{
			{[]any{"\x01head"}, "head of 5 bytes"},
			{[]any{"\x01", "body"}, "head of 1 bytes"},
			{[]any{head(1, 0, 0, "shout"), "hey"}, "id 0"},
			{[]any{head(5, 1, 0, "shout"), "hey"}, "kind 5"},
			{[]any{head(7, 2, 0, "")}, "kind 7"},
			{[]any{head(11, 3, 0, "shout")}, "kind 11"},
			{[]any{head(130, 4, 0, "")}, "kind 130"},
		} {
			s.send(tc.frames...)
			got, err := s.RecvMessage(0)
			if err != nil || len(got) != 2 || got[0][0] != 3 || binary.BigEndian.Uint32([]byte(got[0][10:])) != 3 ||
				got[0][16:] != "not-a-request" || !strings.Contains(got[1], tc.cause) {
				t.Fatalf("%q: got %q, %v; want %q", tc.frames, got, err, tc.cause)
			}
		}

		if n, _ := m.Publish(t.Context(), "x", nil); n != 0 {
			t.Error("the socket has subscribed")
		}
		s.send(head(1, 5, 0, "shout"), "hey")
		s.expect(2, 5, 0, "", "HEY")
	})
}

// TestREQRelaxed: the late reply to a request that the socket has given up does not answer the next one.
func TestREQRelaxed(t *testing.T) {
	eachREQ(t, func(t *testing.T, m *server, s *socket) {
		started, finish := make(chan struct{}), make(chan struct{})
		s.must(m.Handle("wait", func(ctx context.Context, r transport.Message) (transport.Message, error) {
			started <- struct{}{}
			select {
			case <-finish:
			case <-ctx.Done():
			}
			return transport.Message{Body: r.Body}, nil
		}, transport.Concurrency(1)))
		s.must(s.SetReqRelaxed(1))

		s.send(head(1, 1, 0, "wait"), "first")
		<-started
		s.send(head(1, 2, 0, "shout"), "second")
		s.expect(2, 2, 0, "", "SECOND")

		s.send(head(1, 3, 0, "wait"), "third")
		finish <- struct{}{}
		<-started
		close(finish)
		s.expect(2, 3, 0, "", "third")
	})
}

// TestREQRefusal: a REQ socket can read why its connection is refused.
func TestREQRefusal(t *testing.T) {
	eachEngine(t, func(t *testing.T, newEngine constructor) {
		m := newServer(t, newEngine, clusterkey.New())
		m.SetPeers([]transport.Address{{Name: "bravo", Endpoint: m.endpoint}})
		s := newSocketOfType(t, libzmq.REQ, m.key.CurveServer().Public, m.key.CurveNode("bravo"))
		s.must(s.Connect(m.endpoint))

		s.send(head(1, 1, 0, "shout"), "hey")
		if got, err := s.RecvMessage(0); err != nil || len(got) != 1 || got[0] != "\x84\x04the key does not belong to a client" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

// TestREQHeartbeats: a request that outlasts the interval of heartbeats to clients gets its reply.
// All sockets wait at the same time, because that interval is ten seconds.
func TestREQHeartbeats(t *testing.T) {
	long.Test(t)
	t.Parallel()
	finish := make(chan struct{})
	var requesters, dealers []*socket

	for _, newEngine := range engines {
		m := newServer(t, newEngine, clusterkey.Key{})
		started := make(chan struct{})
		err := m.Handle("wait", func(ctx context.Context, r transport.Message) (transport.Message, error) {
			started <- struct{}{}
			select {
			case <-finish:
			case <-ctx.Done():
			}
			return transport.Message{Body: r.Body}, nil
		})
		if err != nil {
			t.Fatal(err)
		}

		for correlate := range 2 {
			s := newSocketOfType(t, libzmq.REQ, "", m.client)
			s.must(errors.Join(s.SetReqCorrelate(correlate), s.Connect(m.endpoint)))
			s.send(head(1, 1, 0, "wait"), "late")
			<-started
			requesters = append(requesters, s)
		}

		dealer := m.dial(t)
		dealer.must(dealer.SetRcvtimeo(time.Minute))
		dealer.send("", head(1, 1, 0, "shout"), "hey")
		dealers = append(dealers, dealer)
	}

	// DEALERs that send an empty frame get one before each message, including heartbeats.
	for _, dealer := range dealers {
		for replied, probed := false, false; !replied || !probed; {
			switch got, err := dealer.RecvMessage(0); {
			case slices.Equal(got, []string{"", string(head(2, 1, 0, "")), "HEY"}):
				replied = true
			case slices.Equal(got, []string{"", "\x85"}):
				probed = true
			default:
				t.Fatalf("got %q, %v", got, err)
			}
		}
	}

	close(finish)
	for _, s := range requesters {
		s.expect(2, 1, 0, "", "late")
	}
}
