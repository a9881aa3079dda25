package transport

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// callPlain delivers a plain request with a time limit of a second.
func (c *fakeConn) callPlain(id uint64, subject string, receiver Header) {
	head, _ := packet{kind: kindPlainRequest, id: id, value: 1000, subject: subject, header: receiver}.appendHead(nil)
	c.Receive(head, nil)
	synctest.Wait()
}

// expectSubjects checks the statuses or topics that were sent since the last call, in any order.
func (c *fakeConn) expectSubjects(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()

	var got []string
	for _, h := range c.heads(t) {
		got = append(got, string(h.subject))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// lastRequest returns the latest request to bravo, which must have this subject.
func (h *harness) lastRequest(subject string) head {
	h.t.Helper()
	synctest.Wait()
	heads := h.dialed.heads(h.t)
	if len(heads) == 0 || string(heads[len(heads)-1].subject) != subject {
		h.t.Fatalf("bravo got %+v, want a request to %s", heads, subject)
	}
	return heads[len(heads)-1]
}

// bravoHandles makes bravo report its handlers.
func (h *harness) bravoHandles(priorities string) {
	h.followHandlers()
	h.dialed.deliver(kindReply, h.lastRequest(subjectHandlers).id, 0, "", []byte(`{"revision": 1, "priorities": `+priorities+`}`)...)
	h.lastRequest(subjectHandlers)
}

func (h *harness) mustHandle(subject string, handler Handler, opts ...HandleOption) {
	h.t.Helper()
	if err := h.Handle(subject, handler, opts...); err != nil {
		h.t.Fatal(err)
	}
}

// TestPlainAnswerAtTimeLimit: a request gets one answer in time, even if its handler ignores the context.
func TestPlainAnswerAtTimeLimit(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		var calls atomic.Int32
		h.mustHandle("stuck", func(context.Context, Message) (Message, error) {
			calls.Add(1)
			time.Sleep(time.Minute)
			return Message{}, nil
		}, Concurrency(1))

		running, queued, routed := h.engine.open(Remote{}), h.engine.open(Remote{}), h.engine.open(Remote{})
		running.callPlain(1, "stuck", nil)
		queued.callPlain(1, "stuck", nil)
		routed.callPlain(1, "stuck", Header{"node": "bravo"})

		time.Sleep(time.Second / 2)
		running.callPlain(2, "stuck", nil)
		running.deliver(kindPlainRequest, 3, 100, "stuck")
		time.Sleep(100 * time.Millisecond)
		running.expectSubjects(t, "not done: timed out")

		time.Sleep(400 * time.Millisecond)
		running.expectSubjects(t, "unknown: timed out")
		queued.expectSubjects(t, "not done: timed out")
		routed.expectSubjects(t, "unknown: timed out")

		time.Sleep(time.Second / 2)
		running.expectSubjects(t, "not done: timed out")

		time.Sleep(time.Hour)
		for _, c := range []*fakeConn{running, queued, routed} {
			c.expectSubjects(t)
		}
		if n := calls.Load(); n != 1 {
			t.Errorf("the handler ran %d times", n)
		}
	})
}

// TestRoutedCallsEnd: the router's calls share one timer, yet each is canceled at its own deadline, or
// at once when its client has gone.
func TestRoutedCallsEnd(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		expectCancels := func(when string, want int) {
			t.Helper()
			synctest.Wait()
			if got := slices.DeleteFunc(h.dialed.kinds(t), func(k kind) bool { return k != kindCancel }); len(got) != want {
				t.Errorf("%s: bravo got %d cancellations, want %d", when, len(got), want)
			}
		}

		client := h.engine.open(Remote{})
		for id := range uint64(3) {
			client.callPlain(id+1, "stuck", Header{"node": "bravo"})
			time.Sleep(time.Second / 4)
		}
		expectCancels("before the deadlines", 0)

		for range 2 {
			time.Sleep(time.Second / 4)
			expectCancels("at a deadline", 1)
			client.expectSubjects(t, "unknown: timed out")
		}

		client.Closed(ErrUnreachable)
		expectCancels("after the client has gone", 1)
	})
}

// TestPlainChoosesAsCall: a plain request follows priorities, and goes on to the next node only if it
// has not run.
func TestPlainChoosesAsCall(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		h.bravoHandles(`{"standby": 1, "refuses": 50, "fails": 50}`)
		for subject, err := range map[string]error{"standby": nil, "refuses": ErrNoHandler, "fails": Coded("no-funds", errors.New("no"))} {
			h.mustHandle(subject, func(context.Context, Message) (Message, error) { return Message{}, err })
		}

		client := h.engine.open(Remote{})
		for _, subject := range []string{"standby", "refuses"} {
			client.callPlain(1, subject, nil)
			client.expectSubjects(t)
			h.dialed.deliver(kindReply, h.lastRequest(subjectRouted).id, 0, "")
			client.expectSubjects(t, "ok")
		}

		client.callPlain(1, "fails", nil)
		client.expectSubjects(t, "done: no-funds")
		h.dialed.expectSubjects(t)
	})
}

// TestRoutedCallStaysAClients: no handler takes a routed request for a node's.
func TestRoutedCallStaysAClients(t *testing.T) {
	vouch := func(next Caller) Caller {
		return func(ctx context.Context, peer string, r Message) (Message, error) {
			t.Error("caller middleware sees the request of a client")
			return next(ctx, peer, r)
		}
	}
	runVirtual(t, Config{Callers: []CallerMiddleware{vouch}}, func(t *testing.T, h *harness) {
		h.bravoHandles(`{"who": 1}`)
		h.mustHandle("who", func(_ context.Context, r Message) (Message, error) {
			if r.Peer != "" || r.Subject != "who" || r.Header != nil {
				t.Errorf("the handler got %+v", r)
			}
			return Message{}, nil
		})

		client := h.engine.open(Remote{})
		var routed head
		for _, tc := range []struct{ node, status string }{{"", "ok"}, {"bravo", "not done: no handler"}} {
			client.callPlain(1, "who", Header{"node": tc.node})
			routed = h.lastRequest(subjectRouted)
			h.dialed.deliver(kindError, routed.id, uint32(statusNoHandler), "")
			client.expectSubjects(t, tc.status)
		}

		head, _ := packet{kind: kindRequest, id: 1, subject: subjectRouted, header: routed.header()}.appendHead(nil)
		h.accepted.Receive(head, nil)
		synctest.Wait()
		if kinds := h.accepted.kinds(t); !slices.Equal(kinds, []kind{kindReply}) {
			t.Errorf("a routed request of bravo gets %v", kinds)
		}
	})
}

// TestDrainGoesOnRouting: a node that stops routes requests while it waits for a slow one. It starts
// no further call of the slow function, which would prolong the stop.
func TestDrainGoesOnRouting(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		client, bravo := h.engine.open(Remote{}), Header{"node": "bravo"}
		client.callPlain(1, "slow", bravo)
		slow := h.lastRequest(subjectRouted)

		drained := make(chan struct{})
		go func() {
			defer close(drained)
			h.Drain(t.Context())
		}()
		time.Sleep(500 * time.Millisecond)
		client.callPlain(2, "quick", bravo)
		h.dialed.deliver(kindReply, h.lastRequest(subjectRouted).id, 0, "")
		client.expectSubjects(t, "ok")
		client.callPlain(3, "slow", bravo)
		client.expectSubjects(t, "not done: unreachable")
		if isClosed(drained) {
			t.Error("Drain does not wait")
		}

		h.dialed.deliver(kindReply, slow.id, 0, "")
		<-drained
		client.expectSubjects(t, "ok")
		client.callPlain(4, "quick", bravo)
		client.expectSubjects(t, "not done: unreachable")
	})
}

// TestDrainNoticesLateSlowCall: a slow call that begins during the drain's last wait keeps the router open.
func TestDrainNoticesLateSlowCall(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		client, bravo := h.engine.open(Remote{}), Header{"node": "bravo"}
		client.callPlain(1, "quick", bravo)
		quick := h.lastRequest(subjectRouted)
		go h.Drain(t.Context())
		synctest.Wait()

		client.callPlain(2, "slow", bravo)
		h.dialed.deliver(kindReply, quick.id, 0, "")
		time.Sleep(500 * time.Millisecond)
		client.callPlain(3, "quick", bravo)
		h.dialed.deliver(kindReply, h.lastRequest(subjectRouted).id, 0, "")
		client.expectSubjects(t, "ok", "ok")
	})
}

// TestStopAnswersUnfinishedRequests: what a drain cannot finish still gets an answer.
func TestStopAnswersUnfinishedRequests(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		client := h.engine.open(Remote{})
		client.callPlain(1, "slow", Header{"node": "bravo"})

		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		h.Drain(ctx)
		h.Close()
		client.expectSubjects(t, "unknown: unreachable")
	})
}

// TestStartingNodeRoutesLater: a client that reconnects early is not told that the peers do not exist.
func TestStartingNodeRoutesLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &fakeEngine{}
		m, err := New(Config{Name: "alpha", Engine: e, SetUp: t.Context()})
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()

		client := e.open(Remote{})
		client.callPlain(1, "sum", Header{"node": "bravo"})
		client.expectSubjects(t)

		m.SetPeers([]Address{{Name: "bravo", Endpoint: "there"}})
		dialed := e.open(Remote{Name: "bravo", Dialed: true})
		time.Sleep(10 * time.Millisecond)
		dialed.expectSubjects(t, subjectRouted)
	})
}

// TestClientName: only a key, or a node that announces it, can name the client of a request.
func TestClientName(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		callers := make(chan string, 1)
		h.mustHandle("who", func(_ context.Context, r Message) (Message, error) {
			callers <- r.Peer + "/" + r.Client
			return Message{}, nil
		})
		expect := func(when, want string) {
			t.Helper()
			synctest.Wait()
			got := "no call"
			if len(callers) > 0 {
				got = <-callers
			}
			if got != want {
				t.Errorf("%s: the handler sees %q, want %q", when, got, want)
			}
		}

		desk := h.engine.open(Remote{Client: "desk"})
		desk.callPlain(1, "who", nil)
		expect("a plain request", "/desk")
		desk.callPlain(2, "who", Header{"node": "alpha"})
		expect("routed to this node", "/desk")
		desk.deliver(kindRequest, 3, 0, "who")
		expect("a binary request", "/desk")
		desk.deliver(kindSend, 0, 0, "who")
		expect("a one-way message", "/desk")
		if err := h.HandleStream("file", func(_ context.Context, s *Stream) error {
			callers <- s.Peer() + "/" + s.Client()
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		desk.deliver(kindOpen, 9, 0, "file")
		expect("a stream", "/desk")

		named := Header{routedHeader: "who", clientHeader: "admin"}
		routed, _ := packet{kind: kindRequest, id: 4, subject: subjectRouted, header: named}.appendHead(nil)
		h.engine.open(Remote{Name: "charlie", Abilities: namesClients}).Receive(routed, nil)
		expect("routed by a peer", "/admin")
		h.accepted.Receive(routed, nil)
		expect("routed by a peer of an older release", "/")
		desk.Receive(routed, nil)
		expect("a client poses as a router", "no call")

		// The HTTP API and the gateways pass subjects and headers on to Request.
		if _, err := h.Request(t.Context(), "alpha", subjectRouted, nil, WithHeader(named)); !errors.Is(err, ErrSubject) {
			t.Errorf("a request to %s: %v", subjectRouted, err)
		}
		expect("a program poses as a router", "no call")
	})
}

// TestRefusedClientGetsNoCachedReply: middleware runs before the cache.
func TestRefusedClientGetsNoCachedReply(t *testing.T) {
	onlyBilling := func(next Handler) Handler {
		return func(ctx context.Context, r Message) (Message, error) {
			if r.Client != "billing" {
				return Message{}, Coded("forbidden", errors.New("only billing"))
			}
			return next(ctx, r)
		}
	}
	runVirtual(t, Config{Handlers: []Middleware{onlyBilling}}, func(t *testing.T, h *harness) {
		h.mustHandle("balance", func(context.Context, Message) (Message, error) { return Message{}, nil }, CacheFor(time.Hour))

		billing, desk := h.engine.open(Remote{Client: "billing"}), h.engine.open(Remote{Client: "desk"})
		billing.callPlain(1, "balance", nil)
		billing.expectSubjects(t, "ok")
		desk.callPlain(1, "balance", nil)
		desk.expectSubjects(t, "done: forbidden")
	})
}

// TestSUBSocketLearnsOfLosses: a socket gets one report of each loss, whatever its prefixes are.
func TestSUBSocketLearnsOfLosses(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		sub := h.engine.open(Remote{})
		for _, prefix := range []string{topicLost, "a", "ab"} {
			sub.deliver(kindPlainSubscribe, 0, 0, prefix)
		}
		synctest.Wait()
		for _, subscribe := range h.dialed.heads(t) {
			h.dialed.deliver(kindSubscribed, subscribe.id, 0, "")
		}
		expect := func(want ...string) {
			t.Helper()
			time.Sleep(100 * time.Millisecond)
			sub.mu.Lock()
			defer sub.mu.Unlock()
			var got []string
			for _, p := range sub.sent {
				got = append(got, string(p.Head[fixedHead:])+string(p.Body))
			}
			if sub.sent = nil; !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}

		h.dialed.deliver(kindLag, 3, 0, "")
		h.dialed.deliver(kindPublish, 0, 0, topicLost)
		h.dialed.deliver(kindPublish, 0, 0, "abc")
		expect(`kith.lost{"peer":"bravo","lost":3}`, "abc")

		sub.set(nil, h.config.Limits.PublishBacklog)
		h.dialed.deliver(kindPublish, 0, 0, "a1")
		h.dialed.deliver(kindPublish, 0, 0, "ab2")
		expect()
		sub.set(nil, 0)
		expect(`kith.lost{"peer":"","lost":2}`)

		h.dialed.Closed(ErrUnreachable)
		expect(`kith.lost{"peer":"bravo","lost":0}`)

		h.Drain(t.Context())
		h.Close()
		expect(`kith.lost{"peer":"alpha","lost":0}`)
	})
}

// TestSlowSUBSocket: a socket that does not read loses publications, and others do not.
func TestSlowSUBSocket(t *testing.T) {
	runVirtual(t, Config{Limits: Limits{Prefixes: 4}}, func(t *testing.T, h *harness) {
		slow, fast := h.engine.open(Remote{}), h.engine.open(Remote{})
		for _, c := range []*fakeConn{slow, fast} {
			for _, prefix := range []string{"", "a", "beyond the sockets' half of the limit"} {
				c.deliver(kindPlainSubscribe, 0, 0, prefix)
			}
		}
		h.dialed.expectSubjects(t, "", "a")

		slow.set(nil, h.config.Limits.PublishBacklog)
		h.dialed.deliver(kindPublish, 0, 0, "a1")
		h.dialed.deliver(kindLag, 1, 0, "")
		slow.set(nil, 0)
		h.dialed.deliver(kindPublish, 0, 0, "a2")

		fast.expectSubjects(t, "a1", "a2", topicLost, topicLost)
		slow.expectSubjects(t, "a2", topicLost, topicLost, topicLost)
	})
}
