//lint:file-ignore SA1019 The deprecated Broadcast and Query must work on observers, too.

package cluster_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/transport"
)

func replyWithBody(_ context.Context, m transport.Message) (transport.Message, error) {
	return transport.Message{Body: m.Body}, nil
}

// connectedTo returns the peers to which n has a connection for messages.
func connectedTo(n *kith.Node) string {
	var names []string
	for _, p := range n.MessageStats().Peers {
		if p.State == transport.Up && p.Name != n.Name() {
			names = append(names, p.Name)
		}
	}
	return strings.Join(names, " ")
}

// checkPublication checks that a new subscription of to gets the next publication of from.
func checkPublication(t *testing.T, from, to *kith.Node) {
	t.Helper()
	ctx := withTimeout(t, time.Minute)
	sub, err := to.Subscribe("news")
	must(t, err)
	defer sub.Close()
	must(t, sub.Ready(ctx))

	_, err = from.Publish(ctx, "news", nil)
	must(t, err)
	if m, err := sub.Next(ctx); err != nil || m.Peer != from.Name() {
		t.Errorf("%s got %+v, %v; want a publication of %s", to.Name(), m, err, from.Name())
	}
}

func TestMessagesOnObservers(t *testing.T) {
	withObservers(t, 3, quietly(), func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		ctx := withTimeout(t, time.Minute)
		one, other, alpha := observers[0], observers[1], c.Node("alpha")
		c.AwaitAlive()

		must(t, other.Handle("echo", replyWithBody))
		must(t, other.HandleStream("greet", func(_ context.Context, s *transport.Stream) error {
			_, err := io.WriteString(s, "hello")
			return err
		}))
		for _, from := range []*kith.Node{one, alpha} {
			if reply, err := from.Call(ctx, "echo", nil); err != nil || reply.Peer != other.Name() {
				t.Errorf("the call of %s: %+v, %v", from.Name(), reply, err)
			}
			stream, err := from.OpenStream(ctx, other.Name(), "greet")
			must(t, err)
			if text, err := io.ReadAll(stream); err != nil || string(text) != "hello" {
				t.Errorf("the stream of %s: %q, %v", from.Name(), text, err)
			}
			stream.Close()
			checkPublication(t, from, other)
			checkPublication(t, other, from)
		}

		replies := 0
		for _, err := range one.RequestAll(ctx, transport.SubjectPing, nil) {
			must(t, err)
			replies++
		}
		if replies != 6 {
			t.Errorf("%d nodes have replied", replies)
		}

		time.Sleep(30 * time.Second)
		if got := connectedTo(one) + "; " + connectedTo(alpha); got != "alpha bravo charlie; bravo charlie" {
			t.Errorf("an idle observer and a voter are connected to %s", got)
		}
	})
}

func TestBroadcastAndQueryOnObservers(t *testing.T) {
	withObservers(t, 3, quietly(), func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		ctx := withTimeout(t, time.Minute)
		c.AwaitAlive()

		time.AfterFunc(time.Second, func() {
			begun := time.Now()
			if err := observers[0].Broadcast("note", []byte("x")); err != nil || time.Since(begun) > 0 {
				t.Errorf("Broadcast: %v after %v", err, time.Since(begun))
			}
		})
		got := ""
		for b, err := range observers[1].Broadcasts(ctx, "note") {
			must(t, err)
			got = string(b.Payload)
			break
		}

		observers[1].HandleQuery("who", func(context.Context, string, []byte) []byte { return []byte("y") })
		for answer, err := range observers[2].Query(ctx, "who", nil) {
			must(t, err)
			got += string(answer.Payload)
		}
		if got != "xy" {
			t.Errorf("got %q", got)
		}
	})
}

func TestCronOnObservers(t *testing.T) {
	long.Test(t)
	withObservers(t, 3, quietly(), func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		fired := make(chan string, 100)
		must(t, observers[2].Handle("tick", func(_ context.Context, m transport.Message) (transport.Message, error) {
			fired <- m.Header[cron.FireTime]
			return transport.Message{}, nil
		}))
		for _, n := range observers[:2] {
			schedule, err := cron.Add(t.Context(), n, "* * * * *", "tick", nil)
			must(t, err)
			defer schedule.Stop()
		}

		time.Sleep(2*time.Minute + 5*time.Second)
		if len(fired) != 2 {
			t.Fatalf("the function ran %d times in two minutes", len(fired))
		}
		if first, second := <-fired, <-fired; first == second {
			t.Errorf("the function ran twice for %v", first)
		}
	})
}

// Without any voter, observers stand in as hubs.
func TestObserversExchangeMessagesWithoutVoters(t *testing.T) {
	long.Test(t)
	withObservers(t, 4, quietly(), func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		c.AwaitAlive()
		for _, name := range kithtest.Names(3) {
			c.Kill(name)
		}
		from, to := observers[2], observers[3]
		_, err := from.Request(withTimeout(t, time.Second), to.Name(), transport.SubjectPing, nil)
		must(t, err)

		must(t, to.Handle("echo", replyWithBody))
		c.Await("a call without voters", func() bool {
			_, err := from.Call(t.Context(), "echo", nil)
			if err != nil && !errors.Is(err, transport.ErrNoHandler) {
				t.Fatal(err)
			}
			return err == nil
		})
		time.Sleep(30 * time.Second)
		checkPublication(t, from, to)
	})
}

// On real sockets and with a key, where a node refuses those that it has not heard of.
func TestFirstCallOfNewObserver(t *testing.T) {
	var log syncBuffer
	c := kithtest.Start(t, 3, kithtest.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	awaitReady(t, c)
	first := c.AddObserver("web-1")
	must(t, first.Handle("echo", replyWithBody))
	awaitReady(t, c)
	c.AwaitAlive()

	second := c.AddObserver("web-2")
	for _, peer := range []string{"web-1", "alpha"} {
		_, err := second.Request(withTimeout(t, time.Minute), peer, transport.SubjectPing, nil)
		must(t, err)
	}
	if reply, err := second.Call(withTimeout(t, time.Minute), "echo", nil); err != nil || reply.Peer != "web-1" {
		t.Errorf("got %+v, %v", reply, err)
	}
	if strings.Contains(log.String(), "unknown key") {
		t.Errorf("the join has logged:\n%s", log.String())
	}
}

// Peers beyond the first five are no hubs either.
func TestMessagesOfLearners(t *testing.T) {
	long.Test(t)
	opts := quietly()
	opts.Conditions = lan
	kithtest.Virtual(t, 8, opts, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		names := kithtest.Names(8)
		from, to := c.Node(names[6]), c.Node(names[7])

		must(t, to.Handle("echo", replyWithBody))
		_, err := from.Call(withTimeout(t, time.Minute), "echo", nil)
		must(t, err)
		checkPublication(t, from, to)

		time.Sleep(30 * time.Second)
		if got, want := connectedTo(from), strings.Join(names[:5], " "); got != want {
			t.Errorf("an idle learner is connected to %s, want %s", got, want)
		}
	})
}
