//go:build cgo && libzmq

package enginetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	libzmq "github.com/pebbe/zmq4"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/transport"
)

// eachPair is eachServer with a second node, which alone handles the subject only-bravo.
func eachPair(t *testing.T, test func(t *testing.T, alpha, bravo *server)) {
	eachServer(t, func(t *testing.T, alpha *server) {
		bravo := newNamedServer(t, "bravo", newZMTP, alpha.key)
		err := bravo.Handle("only-bravo", func(_ context.Context, r transport.Message) (transport.Message, error) {
			return transport.Message{Body: []byte("bravo" + r.Peer)}, nil
		})
		if err != nil {
			t.Fatal(err)
		}

		list := []transport.Address{{Name: "alpha", Endpoint: alpha.endpoint}, {Name: "bravo", Endpoint: bravo.endpoint}}
		alpha.SetPeers(list)
		bravo.SetPeers(list)
		wait.Until(t, "alpha knows the handlers of bravo", func() bool {
			_, err := alpha.Call(t.Context(), "only-bravo", nil)
			return err == nil
		})
		test(t, alpha, bravo)
	})
}

func (s *server) dialAs(t *testing.T, kind libzmq.Type) *socket {
	t.Helper()
	z := newSocketOfType(t, kind, s.key.CurveServer().Public, s.client)
	z.must(z.Connect(s.endpoint))
	return z
}

// expectFrames receives a message. A last frame that ends in "*" stands for all that contain it.
func (s *socket) expectFrames(want ...string) {
	s.t.Helper()
	got, err := s.RecvMessage(0)
	last := len(want) - 1
	if part, ok := strings.CutSuffix(want[last], "*"); ok && len(got) == len(want) && strings.Contains(got[last], part) {
		got[last] = want[last]
	}
	if err != nil || !slices.Equal(got, want) {
		s.t.Fatalf("got %.200q, %v; want %.200q", got, err, want)
	}
}

// handleWait registers a handler that reports its start, and echoes its body after a value on finish.
func (s *server) handleWait(t *testing.T) (started, finish chan struct{}) {
	started, finish = make(chan struct{}, 8), make(chan struct{})
	err := s.Handle("wait", func(ctx context.Context, r transport.Message) (transport.Message, error) {
		started <- struct{}{}
		select {
		case <-finish:
			return transport.Message{Body: r.Body}, nil
		case <-ctx.Done():
			return transport.Message{}, errors.New("canceled")
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return started, finish
}

// TestPlainRequests: REQ and DEALER sockets get one answer to each request, also to an invalid one.
func TestPlainRequests(t *testing.T) {
	eachPair(t, func(t *testing.T, alpha, _ *server) {
		req, dealer := alpha.dialAs(t, libzmq.REQ), alpha.dial(t)
		for i, tc := range []struct {
			request      []string
			status, body string
		}{
			{[]string{"shout", "hey"}, "ok", "HEY"},
			{[]string{"kith.ping"}, "ok", ""},
			{[]string{"shout", strings.Repeat("x", 1<<20)}, "ok", strings.Repeat("X", 1<<20)},
			{[]string{"only-bravo", ""}, "ok", "bravo"},
			{[]string{"kith.info", "", "timeout=1m", "node=bravo"}, "ok", `"name":"bravo"*`},
			{[]string{"shout", ""}, "done: empty", "nothing to shout"},
			{[]string{"shout", "", "node=bravo"}, "done: empty", "nothing to shout"},
			{[]string{"only-bravo", "", "node=alpha"}, "not done: no handler", "only-bravo*"},
			{[]string{"überall", ""}, "not done: no handler", "überall*"},
			{[]string{"shout", "", "node=zulu"}, "not done: no such peer", "zulu*"},
			{[]string{"shout", "hey", "timeout=5"}, "not done: invalid", "timeout=2s*"},
			{[]string{"shout", "hey", "laeder=db"}, "not done: invalid", "laeder*"},
			{[]string{"shout\n", "hey"}, "not done: invalid", "control characters*"},
			{[]string{""}, "not done: invalid", "empty*"},
		} {
			req.send(tc.request)
			req.expectFrames(tc.status, tc.body)

			id := string([]byte{byte(i * 10)}) // among them, the kinds of nodes
			dealer.send(id, "", tc.request)
			dealer.expectFrames(id, "", tc.status, tc.body)
		}

		dealer.send("shout", "no envelope")
		dealer.expectFrames("ok", "NO ENVELOPE")
		dealer.send(head(1, 1<<63|1, 0, "shout"), "binary")
		dealer.expect(2, 1<<63|1, 0, "", "BINARY")
	})
}

// TestPlainRequestAboveLimit: a body that is too large gets an answer.
func TestPlainRequestAboveLimit(t *testing.T) {
	m := newNamedServer(t, "alpha", newZMTP, clusterkey.New())
	started, finish := m.handleWait(t)
	s := m.dial(t)
	s.send("1", "", "wait", "first")
	<-started

	s.send("3", "", "kith.ping", strings.Repeat("x", 1<<20+1))
	s.expectFrames("3", "", "not done: too large", "the limit is*")
	close(finish)
	s.expectFrames("1", "", "ok", "first")

	s.send("4", "", "kith.ping", strings.Repeat("x", 2<<20)) // the node does not read this one, and ends the connection
	s.expectFrames("4", "", "not done: too large", "the limit is*")
}

// newBroker returns a function that connects a socket to a ROUTER, from which a DEALER passes
// messages on to the node.
func newBroker(t *testing.T, m *server) (dial func(libzmq.Type) *socket) {
	front, back := newSocketOfType(t, libzmq.ROUTER, "", clusterkey.CurvePair{}), m.dial(t)
	front.must(front.Bind("tcp://127.0.0.1:*"))
	endpoint, err := front.GetLastEndpoint()
	front.must(err)

	control, stop := newSocketOfType(t, libzmq.PAIR, "", clusterkey.CurvePair{}), newSocketOfType(t, libzmq.PAIR, "", clusterkey.CurvePair{})
	control.must(control.Bind("tcp://127.0.0.1:*"))
	controlAt, err := control.GetLastEndpoint()
	stop.must(errors.Join(err, stop.Connect(controlAt)))

	ended := make(chan error)
	go func() { ended <- libzmq.ProxySteerable(front.Socket, back.Socket, nil, control.Socket) }()
	t.Cleanup(func() {
		stop.send("TERMINATE")
		<-ended
	})

	return func(kind libzmq.Type) *socket {
		s := newSocketOfType(t, kind, "", clusterkey.CurvePair{})
		s.must(s.Connect(endpoint))
		return s
	}
}

// TestBroker: each client behind a broker gets its own answer, even if their IDs are the same.
func TestBroker(t *testing.T) {
	eachServer(t, func(t *testing.T, m *server) {
		started, finish := m.handleWait(t)
		dial := newBroker(t, m)
		plain, first, second, dealer := dial(libzmq.REQ), dial(libzmq.REQ), dial(libzmq.REQ), dial(libzmq.DEALER)

		plain.send("wait", "plain", "timeout=1m")
		first.send(head(1, 1, 0, "wait"), "first")
		second.send(head(1, 1, 0, "wait"), "second")
		dealer.send("", head(1, 1, 0, "wait"), "canceled")
		for range 4 {
			<-started
		}

		dealer.send("", head(1, 1, 0, "shout"), "an ID in use")
		dealer.send("", head(4, 1, 0, ""))
		dealer.expectFrames("", string(head(3, 1, 1, "error")), "canceled")
		for _, kind := range []byte{7, 130} {
			dealer.send("", head(kind, 2, 0, ""))
			dealer.expectFrames("", string(head(3, 2, 3, "not-a-request")), "is not a request*")
		}

		close(finish)
		plain.expectFrames("ok", "plain")
		first.expect(2, 1, 0, "", "first")
		second.expect(2, 1, 0, "", "second")
	})
}

// TestManyPlainClients: the libzmq engine forgets idle clients, which must not notice that.
func TestManyPlainClients(t *testing.T) {
	m := newServer(t, engines["zmq"], clusterkey.Key{})
	started, finish := m.handleWait(t)
	idle, busy := m.dialAs(t, libzmq.REQ), m.dialAs(t, libzmq.REQ)
	idle.send("shout", "before")
	idle.expectFrames("ok", "BEFORE")
	busy.send("wait", "busy", "timeout=1m")
	<-started

	for range 70 {
		s := m.dialAs(t, libzmq.REQ)
		s.send("shout", "x")
		s.expectFrames("ok", "X")
	}

	close(finish)
	busy.expectFrames("ok", "busy")
	idle.send("shout", "after")
	idle.expectFrames("ok", "AFTER")
}

// TestSUB: a SUB socket at one node gets each publication of all nodes once.
func TestSUB(t *testing.T) {
	eachPair(t, func(t *testing.T, alpha, bravo *server) {
		if !alpha.takesSUB {
			t.Skip("a SUB socket cannot connect to a ROUTER")
		}
		s := alpha.dialAs(t, libzmq.SUB)
		publish := func(m *server, topic, body string) int {
			reached, err := m.Publish(t.Context(), topic, []byte(body))
			s.must(err)
			return reached
		}
		awaitReach := func(topic string, want int) {
			wait.Until(t, fmt.Sprint(topic, " reaches ", want), func() bool { return publish(bravo, topic, "") == want })
		}

		s.must(errors.Join(s.SetSubscribe("news"), s.SetSubscribe("news/a"), s.SetSubscribe("probe")))
		awaitReach("probe", 1)
		s.must(s.SetUnsubscribe("probe"))
		awaitReach("probe", 0)

		for _, m := range []*server{bravo, alpha} {
			name := m.Self().Name
			publish(m, "news/a", name)
			publish(m, "gossip", name)
			publish(m, "newsletter", name)
			s.expectFrames("news/a", name)
			s.expectFrames("newsletter", name)
		}

		s.must(errors.Join(s.SetLinger(0), s.Close()))
		awaitReach("news/a", 0)
	})
}
