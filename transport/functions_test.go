package transport_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/messagenet"
	"github.com/kith-go/kith/transport"
)

// nodes are messengers that are connected to each other, by name.
type nodes map[string]*transport.Messenger

func startNodes(t *testing.T, names ...string) nodes {
	t.Helper()
	network, all := messagenet.New(t), nodes{}
	var list []transport.Address
	for _, name := range names {
		list = append(list, network.Address(name))
	}
	for _, a := range list {
		leader := func(_ context.Context, group string) (string, error) {
			if group != "lead" {
				return "", errors.New("no such group")
			}
			return names[len(names)-1], nil
		}
		m, err := transport.New(transport.Config{Name: a.Name, Engine: network.Engine(a.Name), Leader: leader})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = m.Close() })
		m.SetPeers(list)
		all[a.Name] = m
	}
	return all
}

// handle registers a function that replies with the name of its node.
func (n nodes) handle(t *testing.T, name, subject string, opts ...transport.HandleOption) {
	t.Helper()
	err := n[name].Handle(subject, func(context.Context, transport.Message) (transport.Message, error) {
		return transport.Message{Body: []byte(name)}, nil
	}, opts...)
	if err != nil {
		t.Fatal(err)
	}
}

// awaitReply calls until the named node has replied: handlers become known in the background.
func (n nodes) awaitReply(t *testing.T, from, subject, want string) {
	t.Helper()
	for {
		reply, err := n[from].Call(t.Context(), subject, nil)
		if err != nil && !errors.Is(err, transport.ErrNoHandler) || string(reply.Body) != reply.Peer {
			t.Fatalf("call %s: %q of %s, %v", subject, reply.Body, reply.Peer, err)
		}
		if reply.Peer == want {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// Call finds a handler wherever it is, prefers low priorities and then its own node, and follows changes.
func TestCallChoosesHandler(t *testing.T) {
	n := startNodes(t, "alpha", "bravo", "charlie")
	n.handle(t, "charlie", "f")
	n.awaitReply(t, "alpha", "f", "charlie")
	n.handle(t, "bravo", "f", transport.Priority(10))
	n.awaitReply(t, "alpha", "f", "bravo")
	n.handle(t, "alpha", "f")
	n.awaitReply(t, "alpha", "f", "bravo")
	n["bravo"].Unhandle("f")
	n.awaitReply(t, "alpha", "f", "alpha")
	n["alpha"].Unhandle("f")
	n.awaitReply(t, "alpha", "f", "charlie")
	n["charlie"].Unhandle("f")
	for {
		_, err := n["alpha"].Call(t.Context(), "f", nil)
		if errors.Is(err, transport.ErrNoHandler) && outcome.Of(err) == outcome.NotDone {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// The first call of a node has to ask its peers for their handlers, also with FailFast.
func TestFirstCallWithFailFast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNodes(t, "alpha", "bravo")
		n.handle(t, "bravo", "f")
		time.Sleep(time.Second)

		if _, err := n["alpha"].Call(t.Context(), "f", nil, transport.FailFast()); err != nil {
			t.Error(err)
		}
	})
}

// A call that cannot look for a handler does not claim that there is none.
func TestCallThatCannotBegin(t *testing.T) {
	alpha := startNodes(t, "alpha")["alpha"]
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := alpha.Call(ended, "f", nil)
	if !errors.Is(err, context.Canceled) || outcome.Of(err) != outcome.NotDone {
		t.Errorf("with a context that has ended: %v", err)
	}

	_ = alpha.Close()
	_, err = alpha.Call(t.Context(), "f", nil)
	if !errors.Is(err, transport.ErrClosed) || outcome.Of(err) != outcome.NotDone {
		t.Errorf("after Close: %v", err)
	}
}

// Equal handlers share the load: a new request goes to the peer with the fewest in progress.
func TestCallSharesLoad(t *testing.T) {
	n := startNodes(t, "alpha", "bravo", "charlie", "delta")
	n.awaitHandlers(t, "f", func(ctx context.Context, _ transport.Message) (transport.Message, error) {
		<-ctx.Done()
		return transport.Message{}, ctx.Err()
	}, "bravo", "charlie", "delta")
	ctx, cancel := context.WithCancel(t.Context())
	var work sync.WaitGroup
	for i := range 9 {
		work.Go(func() { _, _ = n["alpha"].Call(ctx, "f", nil) })
		for running := 0; running != i+1; time.Sleep(time.Millisecond) {
			running = n.running("f")
		}
	}
	for _, name := range []string{"bravo", "charlie", "delta"} {
		if got := n.runningOn(name, "f"); got != 3 {
			t.Errorf("%s runs %d calls, want 3", name, got)
		}
	}
	cancel()
	work.Wait()
}

// awaitHandlers registers fn on some nodes and waits until alpha knows that.
func (n nodes) awaitHandlers(t *testing.T, subject string, fn transport.Handler, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := n[name].Handle(subject, fn); err != nil {
			t.Fatal(err)
		}
		n.handle(t, name, "on "+name) // becomes known after subject
		n.awaitReply(t, "alpha", "on "+name, name)
	}
}

func (n nodes) running(subject string) (total int) {
	for name := range n {
		total += n.runningOn(name, subject)
	}
	return total
}

func (n nodes) runningOn(name, subject string) int {
	for _, s := range n[name].Stats().Subjects {
		if s.Subject == subject {
			return s.Running
		}
	}
	return 0
}

// Call asks another node only if the first one did not run the request, unless it is idempotent.
func TestCallRepeats(t *testing.T) {
	n := startNodes(t, "alpha", "bravo", "charlie")
	n["bravo"].Drain(t.Context()) // refuses requests; its peers may not know yet
	n.handle(t, "charlie", "f")
	for range 20 {
		if reply, err := n["alpha"].Call(t.Context(), "f", nil); err != nil || reply.Peer != "charlie" {
			t.Fatal(reply.Peer, err)
		}
	}

	for _, idempotent := range []bool{false, true} {
		n := startNodes(t, "alpha", "bravo", "charlie")
		var calls atomic.Int32
		n.awaitHandlers(t, "f", func(ctx context.Context, r transport.Message) (transport.Message, error) {
			if calls.Add(1) == 1 { // the first node dies during the call
				for _, name := range []string{"bravo", "charlie"} {
					if n.runningOn(name, "f") > 0 {
						go n[name].Close()
					}
				}
				<-ctx.Done()
			}
			return r, nil
		}, "bravo", "charlie")
		var opts []transport.CallOption
		if idempotent {
			opts = append(opts, transport.Idempotent())
		}
		_, err := n["alpha"].Call(t.Context(), "f", nil, opts...)
		switch {
		case idempotent && (err != nil || calls.Load() != 2):
			t.Errorf("idempotent: %d calls, %v", calls.Load(), err)
		case !idempotent && (outcome.Of(err) != outcome.Unknown || calls.Load() != 1):
			t.Errorf("not idempotent: %d calls, %v", calls.Load(), err)
		}
	}

	// An error of the handler is the result.
	var calls atomic.Int32
	n = startNodes(t, "alpha", "bravo", "charlie")
	n.awaitHandlers(t, "f", func(context.Context, transport.Message) (transport.Message, error) {
		calls.Add(1)
		return transport.Message{}, errors.New("no")
	}, "bravo", "charlie")
	if _, err := n["alpha"].Call(t.Context(), "f", nil, transport.Idempotent()); outcome.Of(err) != outcome.Done || calls.Load() != 1 {
		t.Errorf("%d calls, %v", calls.Load(), err)
	}
}

// TestCallForwarded: if a handler has passed the request on and does not know what became of it, neither does the caller.
func TestCallForwarded(t *testing.T) {
	var calls atomic.Int32
	n := startNodes(t, "alpha", "bravo", "charlie")
	n.awaitHandlers(t, "f", func(context.Context, transport.Message) (transport.Message, error) {
		calls.Add(1)
		return transport.Message{}, transport.Coded("lost", &outcome.Error{Err: errors.New("no reply"), Outcome: outcome.Unknown})
	}, "bravo", "charlie")
	_, err := n["alpha"].Call(t.Context(), "f", nil)
	if remote, ok := errors.AsType[*transport.RemoteError](err); !ok || remote.Code != "lost" || outcome.Of(err) != outcome.Unknown || calls.Load() != 1 {
		t.Errorf("%d calls, %v", calls.Load(), err)
	}
	if _, err := n["alpha"].Call(t.Context(), "f", nil, transport.Idempotent()); outcome.Of(err) != outcome.Unknown || calls.Load() != 3 {
		t.Errorf("idempotent: %d calls, %v", calls.Load(), err)
	}
}

// TestCallDeclined: if a handler declines a request, the next node is asked.
func TestCallDeclined(t *testing.T) {
	n := startNodes(t, "alpha", "bravo", "charlie")
	n.awaitHandlers(t, "f", func(context.Context, transport.Message) (transport.Message, error) {
		return transport.Message{}, transport.ErrNoHandler
	}, "bravo", "charlie")
	if _, err := n["alpha"].Call(t.Context(), "f", nil); !errors.Is(err, transport.ErrNoHandler) || outcome.Of(err) != outcome.NotDone {
		t.Error(err)
	}
	n.handle(t, "alpha", "f", transport.Priority(99))
	if reply, err := n["alpha"].Call(t.Context(), "f", nil); err != nil || reply.Peer != "alpha" {
		t.Error(reply.Peer, err)
	}
}

func TestCallLeader(t *testing.T) {
	n := startNodes(t, "alpha", "bravo", "charlie")
	n.handle(t, "alpha", "f")
	n.handle(t, "charlie", "f")
	if reply, err := n["alpha"].Call(t.Context(), "f", nil, transport.LeaderOf("lead")); err != nil || reply.Peer != "charlie" {
		t.Error(reply.Peer, err)
	}
	if _, err := n["alpha"].Call(t.Context(), "f", nil, transport.LeaderOf("other"), transport.FailFast()); err == nil || outcome.Of(err) != outcome.NotDone {
		t.Error(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
	defer cancel()
	if _, err := n["alpha"].Call(ctx, "f", nil, transport.LeaderOf("other")); err == nil {
		t.Error("a group without a leader answered")
	}
}

func TestReservedSubjects(t *testing.T) {
	n := startNodes(t, "alpha")
	if err := n["alpha"].Handle("kith.f", func(context.Context, transport.Message) (transport.Message, error) {
		return transport.Message{}, nil
	}); !errors.Is(err, transport.ErrSubject) {
		t.Error(err)
	}
}

func TestTimeLimit(t *testing.T) {
	n := startNodes(t, "alpha")
	err := n["alpha"].Handle("slow", func(ctx context.Context, _ transport.Message) (transport.Message, error) {
		<-ctx.Done()
		return transport.Message{}, ctx.Err()
	}, transport.TimeLimit(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	_, err = n["alpha"].Call(t.Context(), "slow", nil)
	if e, ok := errors.AsType[*transport.RemoteError](err); !ok || e.Code != "timeout" {
		t.Error(err)
	}
}

// CacheFor answers equal requests with one call, also while that runs. Errors and panics are not kept, and a caller may
// change its reply.
func TestCacheFor(t *testing.T) {
	n := startNodes(t, "alpha")
	var calls atomic.Int32
	handler := func(_ context.Context, r transport.Message) (transport.Message, error) {
		c := calls.Add(1)
		time.Sleep(5 * time.Millisecond)
		switch string(r.Body) {
		case "error":
			return transport.Message{}, errors.New("no")
		case "panic":
			panic("no")
		}
		return transport.Message{Body: fmt.Appendf(nil, "%s %d", r.Body, c)}, nil
	}
	if err := n["alpha"].Handle("f", handler, transport.CacheFor(time.Hour)); err != nil {
		t.Fatal(err)
	}
	var work sync.WaitGroup
	for range 20 {
		work.Go(func() {
			reply, err := n["alpha"].Call(t.Context(), "f", []byte("a"))
			if err != nil || string(reply.Body) != "a 1" {
				t.Errorf("%q, %v", reply.Body, err)
				return
			}
			reply.Body[0] = 'x'
		})
	}
	work.Wait()
	for _, body := range []string{"error", "panic"} {
		for range 2 {
			before := calls.Load()
			if _, err := n["alpha"].Call(t.Context(), "f", []byte(body)); err == nil || calls.Load() != before+1 {
				t.Errorf("%s: %d calls, %v", body, calls.Load()-before, err)
			}
		}
	}

	if err := n["alpha"].Handle("short", handler, transport.CacheFor(time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	first, _ := n["alpha"].Call(t.Context(), "short", nil)
	time.Sleep(2 * time.Millisecond)
	if second, err := n["alpha"].Call(t.Context(), "short", nil); err != nil || string(first.Body) == string(second.Body) {
		t.Errorf("%q is still cached, %v", second.Body, err)
	}
}

// TestCacheForErrors: requests that wait for a call share its error, instead of making one call after the other. If its caller gives
// up, they share the next call.
func TestCacheForErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNodes(t, "alpha")
		calls := 0
		err := n["alpha"].Handle("f", func(ctx context.Context, _ transport.Message) (transport.Message, error) {
			calls++
			select {
			case <-time.After(time.Minute):
				return transport.Message{}, errors.New("no")
			case <-ctx.Done():
				return transport.Message{}, ctx.Err()
			}
		}, transport.CacheFor(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		first, giveUp := context.WithTimeout(t.Context(), time.Second)
		defer giveUp()
		var work sync.WaitGroup
		work.Go(func() { _, _ = n["alpha"].Call(first, "f", nil) })
		synctest.Wait()
		for range 20 {
			work.Go(func() {
				_, err := n["alpha"].Call(t.Context(), "f", nil)
				if remote, ok := errors.AsType[*transport.RemoteError](err); !ok || remote.Text != "no" {
					t.Error(err)
				}
			})
		}
		work.Wait()
		if calls != 2 {
			t.Errorf("%d calls, want 2", calls)
		}
	})
}
