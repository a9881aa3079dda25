package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
)

// start sends a request along the dialed connection and returns a channel for its error.
func (h *harness) start(opts ...CallOption) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := h.Request(h.t.Context(), "bravo", "sum", []byte("x"), opts...)
		result <- err
	}()
	synctest.Wait()
	return result
}

// TestPeerRestarted checks that requests in flight fail with an unknown outcome, whichever
// way the messenger learns that the peer restarted, and are not sent again.
func TestPeerRestarted(t *testing.T) {
	newer := Identity{"bravo", 8}
	for name, restart := range map[string]func(*harness){
		"connection closed":            func(h *harness) { h.dialed.Closed(ErrPeerRestarted) },
		"connection closed, wrapped":   func(h *harness) { h.dialed.Closed(errors.Join(io.EOF, ErrPeerRestarted)) },
		"new incarnation dials":        func(h *harness) { h.engine.open(Remote{Identity: newer}) },
		"new incarnation is connected": func(h *harness) { h.engine.open(Remote{Identity: newer, Dialed: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			runVirtual(t, Config{}, func(t *testing.T, h *harness) {
				result := h.start()
				restart(h)
				if err := <-result; !errors.Is(err, ErrPeerRestarted) || outcome.Of(err) != outcome.Unknown {
					t.Errorf("got %v", err)
				}
				if n := len(h.dialed.kinds(t)); n != 1 {
					t.Errorf("%d packets were sent for one request", n)
				}
			})
		})
	}
}

// TestOlderIncarnation checks that connections from an older incarnation, or from a process
// that uses this node's name, do not affect requests in flight.
func TestOlderIncarnation(t *testing.T) {
	runVirtual(t, Config{Incarnation: 5}, func(t *testing.T, h *harness) {
		result := h.start()
		for _, remote := range []Identity{{"bravo", 6}, {"bravo", 7}, {"alpha", 9}, {"zulu", 9}, {"", 0}} {
			h.engine.open(Remote{Identity: remote})
		}
		if _, err := h.Request(t.Context(), "alpha", SubjectPing, nil); err != nil {
			t.Errorf("request to this node: %v", err)
		}
		h.dialed.deliver(kindReply, h.dialed.heads(t)[0].id, 0, "")
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}

// TestRefusedPackets checks that calls have the outcome NotDone when the engine refuses
// their packets.
func TestRefusedPackets(t *testing.T) {
	for refusal, want := range map[error]error{ErrFull: ErrOverloaded, ErrTooLarge: ErrTooLarge, ErrUnreachable: ErrUnreachable} {
		runVirtual(t, Config{}, func(t *testing.T, h *harness) {
			h.dialed.set(refusal, 0)
			_, streamErr := h.OpenStream(t.Context(), "bravo", "sum", FailFast())
			for call, err := range map[string]error{
				"Request":    <-h.start(FailFast()),
				"Send":       h.Send(t.Context(), "bravo", "sum", nil, FailFast()),
				"OpenStream": streamErr,
			} {
				if !errors.Is(err, want) || outcome.Of(err) != outcome.NotDone {
					t.Errorf("%s after %v: %v", call, refusal, err)
				}
			}
		})
	}
}

// TestRetryOnNextConnection checks that a request that could not be sent uses the next
// connection.
func TestRetryOnNextConnection(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		h.dialed.set(ErrUnreachable, 0)
		result := h.start()
		h.dialed.Closed(io.EOF)
		next := h.engine.open(Remote{Identity: Identity{"bravo", 7}, Dialed: true})
		synctest.Wait()
		heads := next.heads(t)
		if len(heads) != 1 || heads[0].kind != kindRequest {
			t.Fatalf("sent %v along the next connection", heads)
		}
		next.deliver(kindReply, heads[0].id, 0, "")
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}

// TestAnswersWaitForRoom checks that answers are sent once a full queue has room, and that
// only a limited number of them waits.
func TestAnswersWaitForRoom(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		h.accepted.set(ErrFull, 0)
		h.accepted.deliver(kindRequest, 1, 0, SubjectPing)
		h.accepted.deliver(kindRequest, 2, 0, "unknown")
		time.Sleep(time.Minute)
		if got := h.accepted.kinds(t); len(got) != 0 {
			t.Fatalf("sent %v", got)
		}
		h.accepted.set(nil, 0)
		time.Sleep(time.Second)
		got := h.accepted.kinds(t)
		slices.Sort(got)
		if !slices.Equal(got, []kind{kindReply, kindError}) {
			t.Errorf("sent %v", got)
		}

		h.accepted.set(ErrFull, 0)
		for id := range uint64(3 * maxDelayed) {
			h.accepted.deliver(kindRequest, 100+id, 0, "unknown")
		}
		if got := h.Stats().Dropped; got != 2*maxDelayed {
			t.Errorf("%d answers were dropped", got)
		}
		h.accepted.Closed(io.EOF)
	})
}

// TestPublisherReportsLag checks that subscribers receive the exact number of dropped
// publications, at the point where they are missing.
func TestPublisherReportsLag(t *testing.T) {
	runVirtual(t, Config{Limits: Limits{PublishBacklog: 1000}}, func(t *testing.T, h *harness) {
		h.accepted.deliver(kindSubscribe, 1, 0, "t")
		publish := func(want int) {
			t.Helper()
			if n, err := h.Publish(t.Context(), "topic", nil); n != want || err != nil {
				t.Fatalf("published to %d, %v", n, err)
			}
		}
		publish(1)
		h.accepted.set(nil, 1000)
		publish(0)
		publish(0)
		h.accepted.set(nil, 0)
		publish(0) // there is room, but the lag has not been reported
		h.accepted.setOnSend(func(k kind) {
			if k == kindLag { // one more is dropped while the lag is being reported
				h.accepted.setOnSend(nil)
				publish(0)
			}
		})
		time.Sleep(time.Second)
		publish(1)
		h.accepted.set(ErrFull, 0)
		publish(0)
		time.Sleep(time.Second)
		h.accepted.set(nil, 0)
		time.Sleep(time.Second)
		publish(1)
		type sent struct {
			kind kind
			id   uint64
		}
		var got []sent
		for _, h := range h.accepted.heads(t) {
			got = append(got, sent{h.kind, h.id})
		}
		want := []sent{{kindSubscribed, 1}, {kindPublish, 0}, {kindLag, 3}, {kindLag, 1}, {kindPublish, 0}, {kindLag, 1}, {kindPublish, 0}}
		if !slices.Equal(got, want) {
			t.Errorf("sent %v, want %v", got, want)
		}
	})
}

// TestDuplicateRequest checks that a request that arrives again while it is served runs
// once.
func TestDuplicateRequest(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		runs, release := make(chan bool, 9), make(chan bool)
		if err := h.Handle("once", func(context.Context, Message) (Message, error) {
			runs <- true
			<-release
			return Message{}, nil
		}); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			h.accepted.deliver(kindRequest, 5, 0, "once")
		}
		synctest.Wait()
		close(release)
		synctest.Wait()
		if got := h.accepted.kinds(t); len(runs) != 1 || !slices.Equal(got, []kind{kindReply}) {
			t.Errorf("ran %d times, answered %v", len(runs), got)
		}
	})
}

// TestInvalidPackets checks which packets are rejected, and that late ones are ignored.
func TestInvalidPackets(t *testing.T) {
	runVirtual(t, Config{Limits: Limits{Prefixes: 2, Message: 100}}, func(t *testing.T, h *harness) {
		rejected := uint64(0)
		for _, tc := range []struct {
			to     *fakeConn
			head   []byte
			body   int
			reject uint64
		}{
			{h.dialed, nil, 0, 1},
			{h.dialed, []byte("GET / HTTP/1.1\r\n\r\n"), 0, 1},
			{h.dialed, rawHead(kindRequest, 1, 0, "sum"), 0, 1}, // wrong direction
			{h.dialed, rawHead(kindSubscribe, 1, 0, "t"), 0, 1},
			{h.accepted, rawHead(kindReply, 1, 0, ""), 0, 1},
			{h.accepted, rawHead(kindPublish, 0, 0, "t"), 0, 1},
			{h.accepted, rawHead(0, 1, 0, ""), 0, 1}, // unknown kind
			{h.accepted, rawHead(77, 1, 0, ""), 0, 1},
			{h.accepted, rawHead(kindSend, 0, 0, "t"), 101, 1}, // too large
			{h.accepted, rawHead(kindSubscribe, 1, 0, "\n"), 0, 1},
			{h.accepted, rawHead(kindSubscribe, 1, 0, "a"), 0, 0},
			{h.accepted, rawHead(kindSubscribe, 2, 0, "b"), 0, 0},
			{h.accepted, rawHead(kindSubscribe, 3, 0, "b"), 0, 0},
			{h.accepted, rawHead(kindSubscribe, 4, 0, "c"), 0, 1}, // over the limit
			{h.dialed, rawHead(kindReply, 12345, 0, ""), 0, 0},    // the caller no longer waits
			{h.dialed, rawHead(kindData, 12345, 0, ""), 9, 0},
			{h.dialed, rawHead(kindReset, 12345, 0, ""), 9, 0},
			{h.accepted, rawHead(kindCancel, 12345, 0, ""), 0, 0},
			{h.accepted, rawHead(kindUnsubscribe, 0, 0, "z"), 0, 0},
			{h.dialed, rawHead(kindSubscribed, 12345, 0, ""), 0, 0},
			{h.dialed, rawHead(kindLag, 12345, 0, ""), 0, 0},
		} {
			tc.to.Receive(tc.head, make([]byte, tc.body))
			if rejected += tc.reject; h.Stats().Refused != rejected {
				t.Errorf("%q: %d packets were rejected, want %d", tc.head, h.Stats().Refused, rejected)
				rejected = h.Stats().Refused
			}
		}
		if heads := h.accepted.heads(t); len(heads) != 3 || heads[2].id != 3 {
			t.Errorf("answered %v", heads)
		}
	})
}

// TestStreamCredit checks that a stream fails when the peer exceeds its credit.
func TestStreamCredit(t *testing.T) {
	runVirtual(t, Config{Limits: Limits{StreamWindow: 1 << 10}}, func(t *testing.T, h *harness) {
		ended := make(chan error, 1)
		if err := h.HandleStream("in", func(ctx context.Context, s *Stream) error {
			<-ctx.Done()
			_, err := io.Copy(io.Discard, s)
			ended <- err
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		h.accepted.deliver(kindOpen, 1, 0, "in")
		h.accepted.deliver(kindOpen, 1, 0, "in") // the same ID again
		synctest.Wait()
		for range 2 {
			h.accepted.deliver(kindData, 1, 0, "", make([]byte, 600)...)
		}
		if err := <-ended; !errors.Is(err, errFlooded) {
			t.Errorf("got %v", err)
		}
		synctest.Wait()
		if got := h.accepted.kinds(t); !slices.Equal(got, []kind{kindCredit, kindReset}) || h.Stats().Refused != 2 {
			t.Errorf("sent %v, rejected %d", got, h.Stats().Refused)
		}
	})
}

// TestStatus checks the error and the outcome that belong to each status of the peer.
func TestStatus(t *testing.T) {
	for s, want := range map[status]struct {
		err     error
		outcome outcome.Outcome
	}{
		statusHandler:    {nil, outcome.Done},
		statusPanic:      {nil, outcome.Unknown},
		statusNoHandler:  {ErrNoHandler, outcome.NotDone},
		statusOverloaded: {ErrOverloaded, outcome.NotDone},
		statusExpired:    {ErrTimedOut, outcome.NotDone},
		statusTooLarge:   {ErrTooLarge, outcome.Done},
		statusClosing:    {ErrUnreachable, outcome.NotDone},
		statusGaveUp:     {ErrTimedOut, outcome.Unknown},
		statusUnknown:    {nil, outcome.Unknown},
		99:               {nil, outcome.Unknown},
	} {
		runVirtual(t, Config{}, func(t *testing.T, h *harness) {
			result := h.start()
			h.dialed.deliver(kindError, h.dialed.heads(t)[0].id, uint32(s), "code", []byte("some text")...)
			err := <-result
			if want.err != nil && !errors.Is(err, want.err) || outcome.Of(err) != want.outcome || !strings.Contains(err.Error(), "some text") {
				t.Errorf("status %d is %v", s, err)
			}
		})
	}
}

// FuzzReceive checks that no sequence of packets makes a messenger panic or hang. The input
// is a list of packets: connection, length of the head, length of the body, head, body.
func FuzzReceive(f *testing.F) {
	var seed []byte
	for k := range kindRefused + 2 {
		for _, subject := range []string{"", "echo", "stream"} {
			head := rawHead(k, 1, 1000, subject)
			seed = append(append(seed, byte(k&1), byte(len(head)), 3), head...)
			seed = append(seed, "abc"...)
		}
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		h := newHarness(t, Config{Limits: Limits{StreamWindow: 1 << 10, Message: 1 << 10, Prefixes: 4}})
		echo := func(_ context.Context, r Message) (Message, error) { return r, nil }
		copyBack := func(_ context.Context, s *Stream) error { _, err := io.Copy(s, s); return err }
		if err := errors.Join(h.Handle("echo", echo), h.HandleStream("stream", copyBack)); err != nil {
			t.Fatal(err)
		}
		if _, err := h.Subscribe("", Prefix()); err != nil {
			t.Fatal(err)
		}
		for len(b) >= 3 {
			to := []*fakeConn{h.dialed, h.accepted}[b[0]&1]
			n := min(int(b[1]), len(b)-3)
			m := min(n+int(b[2]), len(b)-3)
			to.Receive(b[3:3+n], slices.Clone(b[3+n:3+m]))
			b = b[3+m:]
		}
		if err := h.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// TestConnectionEndsWhileSending: the answer to a request that could not be sent reaches no other request.
func TestConnectionEndsWhileSending(t *testing.T) {
	h := newHarness(t, Config{})
	h.dialed.setOnSend(func(k kind) {
		if k == kindRequest {
			h.dialed.set(ErrUnreachable, 0)
			h.dialed.Closed(errors.New("reset"))
		}
	})
	if _, err := h.Request(t.Context(), "bravo", "x", nil, FailFast()); err == nil {
		t.Error("a request on a connection that ends has a reply")
	}
	echo := func(_ context.Context, m Message) (Message, error) { return Message{Body: m.Body}, nil }
	if err := h.Handle("self", echo); err != nil {
		t.Fatal(err)
	}
	for i := range 5 {
		want := fmt.Sprint(i)
		if r, err := h.Request(t.Context(), "alpha", "self", []byte(want)); string(r.Body) != want {
			t.Errorf("request %s: %q, %v", want, r.Body, err)
		}
	}
}
