package api_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// All kinds of messages, over real sockets.
func TestMessages(t *testing.T) {
	c := kithtest.Start(t, 3, kithtest.Options{})
	testMessages(t, c)
}

// All kinds of messages, in virtual time.
func TestMessagesVirtual(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: memnet.Conditions{Delay: time.Millisecond}}, testMessages)
}

func testMessages(t *testing.T, c *kithtest.Cluster) {
	alpha, bravo, charlie := c.Node("alpha"), c.Node("bravo"), c.Node("charlie")
	for _, n := range c.Nodes() {
		sim.HandleWhoami(t, n)
	}
	sim.CheckAllRequests(t, c)
	ctx := sim.WithTimeout(t, time.Minute)

	// Each error has its outcome.
	if _, err := alpha.Request(ctx, "zulu", "whoami", nil); !errors.Is(err, transport.ErrNoPeer) || kith.OutcomeOf(err) != kith.NotDone {
		t.Errorf("request to an unknown peer: %v", err)
	}
	if _, err := alpha.Request(ctx, "bravo", "nothing", nil); !errors.Is(err, transport.ErrNoHandler) || kith.OutcomeOf(err) != kith.NotDone {
		t.Errorf("request without a handler: %v", err)
	}
	fail := func(context.Context, transport.Message) (transport.Message, error) {
		return transport.Message{}, transport.Coded("broke", errors.New("no money"))
	}
	if err := bravo.Handle("pay", fail, transport.Concurrency(1)); err != nil {
		t.Fatal(err)
	}
	if err := bravo.Handle("pay", fail); !errors.Is(err, transport.ErrHandled) {
		t.Errorf("second handler: %v", err)
	}
	_, err := alpha.Request(ctx, "bravo", "pay", nil)
	if e, ok := errors.AsType[*transport.RemoteError](err); !ok || e.Code != "broke" || kith.OutcomeOf(err) != kith.Done {
		t.Errorf("error of a handler: %v", err)
	}
	bravo.Unhandle("pay")
	if _, err := alpha.Request(ctx, "bravo", "pay", nil); !errors.Is(err, transport.ErrNoHandler) {
		t.Errorf("request after Unhandle: %v", err)
	}

	// RequestAll.
	answered := map[string]bool{}
	for reply, err := range charlie.RequestAll(ctx, "whoami", []byte("all")) {
		if err != nil {
			t.Errorf("%s answers %v", reply.Peer, err)
		}
		answered[reply.Peer] = true
	}
	if len(answered) != 3 {
		t.Errorf("answers from %v, want three", answered)
	}

	// Send and Publish.
	got := make(chan string, 1)
	err = charlie.Handle("note", func(_ context.Context, m transport.Message) (transport.Message, error) {
		got <- m.Peer + " " + string(m.Body)
		return transport.Message{}, nil
	})
	if err == nil {
		err = alpha.Send(ctx, "charlie", "note", []byte("psst"))
	}
	if err != nil {
		t.Fatal(err)
	}
	select {
	case note := <-got:
		if note != "alpha psst" {
			t.Errorf("Send delivered %q", note)
		}
	case <-ctx.Done():
		t.Error("Send delivered nothing")
	}
	var subs []*transport.Subscription
	for _, n := range c.Nodes() {
		s, err := n.Subscribe("news.", transport.Prefix())
		if err == nil {
			err = s.Ready(ctx)
		}
		if err != nil {
			t.Fatal(err)
		}
		subs = append(subs, s)
	}
	if reached, err := bravo.Publish(ctx, "news.today", []byte("rain")); err != nil || reached != 3 {
		t.Errorf("published to %d subscribers, %v", reached, err)
	}
	for _, s := range subs {
		m, err := s.Next(ctx)
		if err != nil || m.Peer != "bravo" || m.Subject != "news.today" || string(m.Body) != "rain" {
			t.Errorf("received %+v, %v", m, err)
		}
	}

	// Streams.
	err = bravo.HandleStream("upper", func(_ context.Context, s *transport.Stream) error {
		text, err := io.ReadAll(s)
		if err == nil {
			_, err = s.Write(bytes.ToUpper(text))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	s, err := charlie.OpenStream(ctx, "bravo", "upper")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Write([]byte("quiet")); err != nil {
		t.Fatal(err)
	}
	if err := s.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(s); err != nil || string(text) != "QUIET" {
		t.Errorf("read %q, %v", text, err)
	}

	if info := alpha.MessageStats(); len(info.Peers) < 3 {
		t.Errorf("statistics have %d peers", len(info.Peers))
	}
}

// A Peer stays valid through crashes, pauses, partitions and changes of its address, as do handlers.
func TestMessagesAcrossFaults(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Seed: 7, Conditions: memnet.Conditions{Delay: time.Millisecond}}, func(t *testing.T, c *kithtest.Cluster) {
		alpha := c.Node("alpha")
		for _, n := range c.Nodes() {
			sim.HandleWhoami(t, n)
		}
		bravo := alpha.Peer("bravo")
		say := func() string {
			t.Helper()
			reply, err := bravo.Request(sim.WithTimeout(t, time.Minute), "whoami", nil)
			if err != nil {
				t.Errorf("request to bravo: %v", err)
			}
			return string(reply.Body)
		}
		say()

		// When bravo is killed, requests that it handles fail at once, and new ones wait for its return.
		stuck := make(chan struct{})
		err := c.Node("bravo").Handle("hang", func(ctx context.Context, _ transport.Message) (transport.Message, error) {
			close(stuck)
			<-ctx.Done()
			return transport.Message{}, ctx.Err()
		})
		if err != nil {
			t.Fatal(err)
		}
		failed := make(chan error, 1)
		var failedAfter time.Duration
		var killed time.Time
		go func() {
			_, err := bravo.Request(sim.WithTimeout(t, time.Hour), "hang", nil)
			failedAfter = time.Since(killed)
			failed <- err
		}()
		<-stuck
		killed = time.Now()
		c.Kill("bravo")
		if err := <-failed; !errors.Is(err, transport.ErrUnreachable) || kith.OutcomeOf(err) != kith.Unknown {
			t.Errorf("request in progress when bravo was killed: %v", err)
		}
		if failedAfter > 20*time.Millisecond {
			t.Errorf("the request failed only after %v", failedAfter)
		}
		if _, err := bravo.Request(sim.WithTimeout(t, time.Minute), "whoami", nil, transport.FailFast()); !errors.Is(err, transport.ErrUnreachable) || kith.OutcomeOf(err) != kith.NotDone {
			t.Errorf("request to the killed bravo: %v", err)
		}
		if state := bravo.Status(); state.State != transport.Down || state.Err == nil {
			t.Errorf("status of the killed bravo: %+v", state)
		}
		before := bravo.Status().Incarnation
		sim.HandleWhoami(t, c.Restart("bravo"))
		say()
		if now := bravo.Status(); now.Incarnation <= before || now.Incarnation != uint64(c.Node("bravo").Status().Incarnation) {
			t.Errorf("incarnation %d after a restart, %d before", now.Incarnation, before)
		}

		// Other faults.
		for what, fault := range map[string]struct{ begin, end func() }{
			"pause":     {func() { c.Pause("bravo") }, func() { c.Resume("bravo") }},
			"cut":       {func() { c.CutBoth("alpha", "bravo") }, c.Heal},
			"partition": {func() { c.Partition([]string{"bravo"}) }, c.Heal},
			"power":     {func() { c.PowerOff("bravo") }, func() { sim.HandleWhoami(t, c.Restart("bravo")) }},
		} {
			say()
			fault.begin()
			_, err := bravo.Request(sim.WithTimeout(t, 10*time.Second), "whoami", nil)
			if !errors.Is(err, transport.ErrUnreachable) {
				t.Errorf("%s: %v", what, err)
			}
			fault.end()
			say()
		}

		// bravo restarts with another port. Until the cluster has the new list, it relays the former one.
		list := c.Peers()
		list.Peers[1].Port, list.Peers[1].ControlPort = 7400, list.Peers[1].Control()
		c.Kill("bravo")
		c.SetPeers(list)
		sim.HandleWhoami(t, c.Restart("bravo"))
		say()
		c.Await("alpha to use the new port", func() bool { return strings.HasSuffix(bravo.Status().Endpoint, ":7400") })
		sim.CheckAllRequests(t, c)

		// charlie is removed from the list and added again.
		without := c.Peers()
		without.Peers = without.Peers[:2]
		if err := sim.EditTo(t.Context(), alpha, without); err != nil {
			t.Fatal(err)
		}
		c.Await("alpha to use the list", func() bool { return len(alpha.Peers().Peers) == 2 })
		if _, err := alpha.Request(sim.WithTimeout(t, time.Minute), "charlie", "whoami", nil); !errors.Is(err, transport.ErrNoPeer) {
			t.Errorf("request to a removed peer: %v", err)
		}
		if err := sim.EditTo(t.Context(), alpha, c.Peers()); err != nil {
			t.Fatal(err)
		}
		c.Await("alpha to reach charlie again", func() bool {
			_, err := alpha.Request(sim.WithTimeout(t, time.Minute), "charlie", "whoami", nil)
			return err == nil
		})
	})
}

// Close ends all waiting calls of the message API with ErrClosed.
func TestCloseEndsMessageCalls(t *testing.T) {
	kithtest.Virtual(t, 2, kithtest.Options{Conditions: memnet.Conditions{Delay: time.Millisecond}}, func(t *testing.T, c *kithtest.Cluster) {
		alpha, bravo := c.Node("alpha"), c.Node("bravo")
		hang := func(ctx context.Context, _ transport.Message) (transport.Message, error) {
			<-ctx.Done()
			return transport.Message{}, ctx.Err()
		}
		if err := bravo.Handle("hang", hang); err != nil {
			t.Fatal(err)
		}
		sub, err := alpha.Subscribe("", transport.Prefix())
		if err != nil {
			t.Fatal(err)
		}
		errs := make(chan error, 4)
		calls := []func() error{
			func() error { _, err := alpha.Request(t.Context(), "bravo", "hang", nil); return err },
			func() error { _, err := bravo.Request(t.Context(), "bravo", "hang", nil); return err },
			func() error { _, err := sub.Next(t.Context()); return err },
			func() error {
				for _, err := range alpha.RequestAll(t.Context(), "hang", nil, transport.To("bravo")) {
					return err
				}
				return nil
			},
		}
		if err := alpha.Peer("bravo").Await(t.Context()); err != nil { // RequestAll does not wait for connections
			t.Fatal(err)
		}
		for _, call := range calls {
			go func() { errs <- call() }()
		}
		synctest.Wait()
		time.Sleep(time.Second) // let all calls wait
		alpha.Close()
		for range len(calls) - 1 {
			if err := <-errs; !errors.Is(err, kith.ErrClosed) {
				t.Errorf("alpha closed: %v", err)
			}
		}
		bravo.Close()
		if err := <-errs; !errors.Is(err, kith.ErrClosed) {
			t.Errorf("bravo closed: %v", err)
		}
		if _, err := alpha.Request(t.Context(), "bravo", "hang", nil); !errors.Is(err, kith.ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
		if err := alpha.Handle("late", hang); !errors.Is(err, kith.ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

// With Messages.Off every call of the message API fails at once, and the rest of the node works.
func TestMessagesDisabled(t *testing.T) {
	off := func(_ string, cfg *kith.Config) { cfg.Messages.Off = true }
	kithtest.Virtual(t, 2, kithtest.Options{Configure: off}, func(t *testing.T, c *kithtest.Cluster) {
		alpha := c.Node("alpha")
		if err := alpha.Ready(sim.WithTimeout(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		ctx := t.Context() // without a deadline
		for what, call := range map[string]func() error{
			"Request":      func() error { _, err := alpha.Request(ctx, "bravo", "s", nil); return err },
			"Request self": func() error { _, err := alpha.Request(ctx, "alpha", "s", nil); return err },
			"handle":       func() error { _, err := alpha.Peer("bravo").Request(ctx, "s", nil); return err },
			"Send":         func() error { return alpha.Send(ctx, "bravo", "s", nil) },
			"handle sends": func() error { return alpha.Peer("bravo").Send(ctx, "s", nil) },
			"handle opens": func() error { _, err := alpha.Peer("bravo").OpenStream(ctx, "s"); return err },
			"handle waits": func() error { return alpha.Peer("bravo").Await(ctx) },
			"own handle":   func() error { _, err := alpha.Peer("alpha").Request(ctx, "kith.ping", nil); return err },
			"unlisted":     func() error { return alpha.Peer("zulu").Send(ctx, "s", nil) },
			"Publish":      func() error { _, err := alpha.Publish(ctx, "s", nil); return err },
			"Subscribe":    func() error { _, err := alpha.Subscribe("s"); return err },
			"OpenStream":   func() error { _, err := alpha.OpenStream(ctx, "bravo", "s"); return err },
			"Handle": func() error {
				return alpha.Handle("s", func(context.Context, transport.Message) (transport.Message, error) { return transport.Message{}, nil })
			},
			"HandleStream": func() error {
				return alpha.HandleStream("s", func(context.Context, *transport.Stream) error { return nil })
			},
			"RequestAll": func() (err error) {
				for _, err = range alpha.RequestAll(ctx, "s", nil) {
				}
				return err
			},
		} {
			if err := call(); !errors.Is(err, kith.ErrNoMessages) || kith.OutcomeOf(err) != kith.NotDone || !strings.Contains(err.Error(), "Messages.Off") {
				t.Errorf("%s: %v", what, err)
			}
		}
		if s := alpha.Peer("bravo").Status(); s.State != transport.Down || !errors.Is(s.Err, kith.ErrNoMessages) {
			t.Errorf("status of bravo: %+v", s)
		}
	})
}

// A standalone node listens for messages on a free port and reaches itself.
func TestMessagesStandalone(t *testing.T) {
	sim.IsolatedEnv(t)
	node := sim.StartNode(t, kith.Config{})
	port := node.Self().Port
	if port == 0 || node.Peers().Peers[0].Port != port {
		t.Errorf("listens on port %d, its peers list has %d", port, node.Peers().Peers[0].Port)
	}
	sim.HandleWhoami(t, node)
	sim.CheckWhoami(t, node, node.Name())
}

// A change of the peers list does not interrupt streams between other peers.
func TestStreamSurvivesPeersChange(t *testing.T) {
	c := kithtest.Start(t, 2, kithtest.Options{})
	alpha, bravo := c.Node("alpha"), c.Node("bravo")
	err := bravo.HandleStream("echo", func(_ context.Context, s *transport.Stream) error {
		_, err := io.Copy(s, s)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx := sim.WithTimeout(t, time.Minute)
	s, err := alpha.OpenStream(ctx, "bravo", "echo")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	charlie := sim.LoopbackPeers(t, "x", "y", "charlie").Peers[2]
	list := c.Peers()
	list.Peers = append(list.Peers, charlie)
	c.SetPeers(list)
	if _, err := s.Write([]byte("on")); err != nil {
		t.Fatal(err)
	}
	if err := s.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(s); err != nil || string(text) != "on" {
		t.Errorf("read %q, %v", text, err)
	}
}

// A start with a message port that is in use fails and names the option that turns messages off.
func TestMessagePortTaken(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	port := uint16(taken.Addr().(*net.TCPAddr).Port)

	list := sim.LoopbackPeers(t, "alpha")
	list.Peers[0].Port = port
	if node, err := kith.Start(t.Context(), kith.Config{Peers: list, Dir: t.TempDir()}); err == nil {
		defer node.Close()
		t.Error("started on a port that is in use")
	} else if !errors.Is(err, syscall.EADDRINUSE) || !strings.Contains(err.Error(), "Messages.Off") {
		t.Errorf("port in use: %v", err)
	}
}
