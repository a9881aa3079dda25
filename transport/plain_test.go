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

// TestDrainFinishesRoutedCalls: a node that stops passes on the replies that it waits for, and refuses
// new requests.
func TestDrainFinishesRoutedCalls(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		client := h.engine.open(Remote{})
		client.callPlain(1, "slow", Header{"node": "bravo"})
		request := h.lastRequest(subjectRouted)

		drained := make(chan struct{})
		go func() {
			defer close(drained)
			h.Drain(t.Context())
		}()
		time.Sleep(500 * time.Millisecond)
		client.callPlain(2, SubjectPing, nil)
		client.expectSubjects(t, "not done: unreachable")
		if isClosed(drained) {
			t.Error("Drain does not wait")
		}

		h.dialed.deliver(kindReply, request.id, 0, "")
		<-drained
		client.expectSubjects(t, "ok")
	})
}

// TestRouterShares: a client with many slow requests leaves room for others, and gets its own back.
func TestRouterShares(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		greedy, other := h.engine.open(Remote{}), h.engine.open(Remote{})
		for id := range uint64(maxRoutedEach + 1) {
			greedy.callPlain(id+1, "slow", Header{"node": "bravo"})
		}
		greedy.expectSubjects(t, "not done: overloaded")
		other.callPlain(1, SubjectPing, Header{"node": "alpha"})
		other.expectSubjects(t, "ok")

		time.Sleep(time.Second)
		greedy.expectSubjects(t, slices.Repeat([]string{"unknown: timed out"}, maxRoutedEach)...)
		greedy.callPlain(1, SubjectPing, Header{"node": "alpha"})
		greedy.expectSubjects(t, "ok")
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

		fast.expectSubjects(t, "a1", "a2")
		slow.expectSubjects(t, "a2")
	})
}
