package sockets_test

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// A client that stops reading holds no slot of a handler, and costs no more than its budget. When it
// reads again, it gets all replies.
func TestStalledClient(t *testing.T) {
	for _, owner := range []string{"alpha", "bravo"} {
		t.Run("handler on "+owner, func(t *testing.T) {
			kithtest.Virtual(t, 2, options(), func(t *testing.T, c *kithtest.Cluster) {
				ctx := sim.WithTimeout(t, time.Hour)
				c.Network().LimitWindow(c.Addr("alpha"), kithtest.ClientAddr(), pictureSize)

				var calls atomic.Int32
				picture := make([]byte, pictureSize)
				sim.Must(t, c.Node(owner).Handle("picture", replyWith(func(transport.Message) []byte {
					calls.Add(1)
					return picture
				}), transport.Concurrency(2)))
				other := connect(t, c, "alpha", zmtp.REQ)
				c.Await("a first picture", func() bool {
					status, _ := request(ctx, other, "picture")
					return status == "ok"
				})

				const requests = 100
				stalled := connect(t, c, "alpha", zmtp.DEALER)
				for id := range requests {
					sim.Must(t, send(ctx, stalled, fmt.Sprint(id), "", "picture", ""))
				}
				time.Sleep(30 * time.Second)
				if n := calls.Load(); n > backlog/pictureSize+3 {
					t.Errorf("%d pictures wait for the client", n)
				}
				sim.TakesAtMost(t, 10*time.Millisecond, "the calls of others", func() {
					sim.NoError(c.Node("bravo").Call(ctx, "picture", nil))
					if status, body := request(ctx, other, "picture"); status != "ok" {
						t.Errorf("%s: %s", status, body)
					}
				})

				for range requests {
					if answer := sim.NoError(stalled.Receive(ctx)); string(answer[2]) != "ok" {
						t.Fatalf("%.200q", answer)
					}
				}
			})
		})
	}
}

// A client that is further ahead than any queue of the node is slowed down, and loses no reply.
func TestPipeliningClient(t *testing.T) {
	kithtest.Virtual(t, 1, options(), func(t *testing.T, c *kithtest.Cluster) {
		ctx := sim.WithTimeout(t, time.Hour)
		c.Network().LimitWindow(c.Addr("alpha"), kithtest.ClientAddr(), 4<<10)
		c.Network().LimitWindow(kithtest.ClientAddr(), c.Addr("alpha"), 4<<10)

		const requests, size = 4000, 1 << 10
		var sent atomic.Int32
		var sender sync.WaitGroup
		defer sender.Wait()
		dealer := connect(t, c, "alpha", zmtp.DEALER)
		defer dealer.Close()
		sender.Go(func() {
			for id := 0; id < requests && send(ctx, dealer, fmt.Sprint(id), "", "kith.ping", string(make([]byte, size))) == nil; id++ {
				sent.Add(1)
			}
		})

		for received := range int32(requests) {
			if received%500 == 0 {
				time.Sleep(5 * time.Second)
			}
			if ahead := sent.Load() - received; ahead*size > 3*backlog/2 {
				t.Fatalf("the node has taken %d requests whose replies are unread", ahead)
			}
			if answer := sim.NoError(dealer.Receive(ctx)); string(answer[2]) != "ok" {
				t.Fatalf("%.200q", answer)
			}
		}
	})
}

// A client on a slow link keeps reading, even if one reply takes longer than a stalled client may pause.
func TestSlowLinkWithLargeReplies(t *testing.T) {
	kithtest.Virtual(t, 1, options(), func(t *testing.T, c *kithtest.Cluster) {
		ctx := sim.WithTimeout(t, time.Hour)
		c.Network().LimitBandwidth(c.Addr("alpha"), kithtest.ClientAddr(), 1<<20)

		film := make([]byte, 6<<20)
		sim.Must(t, c.Node("alpha").Handle("film", replyWith(func(transport.Message) []byte {
			time.Sleep(time.Second) // so that all requests start before the first reply
			return film
		})))
		conn, key := dial(t, c, "alpha"), sim.NoError(clusterkey.Parse(c.Key()))
		dealer := sim.NoError(zmtp.NewSocket(ctx, conn, zmtp.SocketConfig{Type: zmtp.DEALER, ServerKey: key.CurveServer().Public, Keys: key.CurveClient("desk")}))
		for id := range 60 {
			sim.Must(t, send(ctx, dealer, fmt.Sprint(id), "", "film", ""))
		}

		if n, err := io.CopyN(io.Discard, conn, 2*int64(len(film))); err != nil { // a Socket accepts no frame of this size
			t.Errorf("after %d bytes: %v", n, err)
		}
	})
}
