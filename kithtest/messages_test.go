package kithtest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// offerSize gives bravo a function that returns the size of its request.
func offerSize(t *testing.T, c *kithtest.Cluster) {
	t.Helper()
	err := c.Node("bravo").Handle("size", func(_ context.Context, r transport.Message) (transport.Message, error) {
		return transport.Message{Body: fmt.Append(nil, len(r.Body))}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestNetworkFaultsReachMessages(t *testing.T) {
	conditions := func(set memnet.Conditions) func(*kithtest.Cluster) {
		return func(c *kithtest.Cluster) { c.Network().SetDefault(set) }
	}

	for name, tc := range map[string]struct {
		fault   func(*kithtest.Cluster)
		size    int
		atLeast time.Duration // 0: the request fails
	}{
		"delay":              {conditions(memnet.Conditions{Delay: 100 * time.Millisecond}), 1, 200 * time.Millisecond},
		"total loss":         {conditions(memnet.Conditions{Loss: 1}), 1, 0},
		"slow link":          {func(c *kithtest.Cluster) { c.SlowLink("alpha", "bravo", 100_000) }, 300_000, 3 * time.Second},
		"large packets":      {func(c *kithtest.Cluster) { c.DropLargePackets("alpha") }, 2000, 0},
		"port of receiver":   {func(c *kithtest.Cluster) { c.BlockMessagePort("bravo") }, 1, 0},
		"port of the caller": {func(c *kithtest.Cluster) { c.BlockMessagePort("alpha") }, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			kithtest.Virtual(t, 2, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				offerSize(t, c)
				request := func() error {
					ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
					defer cancel()
					_, err := c.Node("alpha").Request(ctx, "bravo", "size", make([]byte, tc.size))
					return err
				}

				tc.fault(c)
				began := time.Now()
				err := request()
				if took := time.Since(began); (err == nil) != (tc.atLeast > 0) || took < tc.atLeast {
					t.Errorf("the request took %v; error %v", took, err)
				}

				c.Heal()
				c.Network().SetDefault(memnet.Conditions{})
				c.Await("a request to succeed", func() bool { return request() == nil })
			})
		})
	}
}

func TestSocket(t *testing.T) {
	opts := kithtest.Options{Configure: func(_ string, cfg *kith.Config) { cfg.Messages.Clients = []string{"dashboard"} }}
	t.Run("virtual", func(t *testing.T) { kithtest.Virtual(t, 2, opts, testSocket) })
	t.Run("loopback", func(t *testing.T) { testSocket(t, kithtest.Start(t, 2, opts)) })
}

func testSocket(t *testing.T, c *kithtest.Cluster) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	connect := func(kind zmtp.SocketType) *zmtp.Socket {
		t.Helper()
		s, err := c.Socket(ctx, "alpha", kind, "dashboard")
		must(err)
		return s
	}
	want := func(s *zmtp.Socket, want string) {
		t.Helper()
		if frames, err := s.Receive(ctx); fmt.Sprintf("%q", frames) != want {
			t.Errorf("received %q, want %s; error %v", frames, want, err)
		}
	}
	offerSize(t, c)

	req := connect(zmtp.REQ)
	must(req.Send(ctx, []byte("size"), make([]byte, 200_000), []byte("node=bravo")))
	want(req, `["ok" "200000"]`)

	dealer := connect(zmtp.DEALER)
	must(dealer.Send(ctx, []byte("id"), nil, []byte("size"), []byte("abc"), []byte("node=bravo")))
	want(dealer, `["id" "" "ok" "3"]`)

	// A wait that ends without a message leaves the socket usable.
	sub := connect(zmtp.SUB)
	must(sub.Subscribe(ctx, "alerts/"))
	c.Await("a publication", func() bool {
		_, err := c.Node("bravo").Publish(ctx, "alerts/disk", []byte("full"))
		must(err)

		brief, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		frames, err := sub.Receive(brief)
		if !errors.Is(err, context.DeadlineExceeded) {
			must(err)
		}
		return fmt.Sprintf("%q", frames) == `["alerts/disk" "full"]`
	})

	// Until the node has loaded the cluster's clients, it hangs up without a reason.
	c.Await("the rejection of an unlisted client", func() bool {
		_, err := c.Socket(ctx, "alpha", zmtp.REQ, "stranger")
		if err == nil {
			t.Fatal("the node admits a client that it does not list")
		}
		return errors.Is(err, transport.ErrNotAdmitted)
	})

	c.Kill("alpha")
	if _, err := req.Receive(ctx); err == nil || ctx.Err() != nil {
		t.Errorf("after the node's end: %v", err)
	}
}
