package sockets_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// succeeds makes a request, which must get its reply at once. If mayEnd is set, it may also be the
// last one of the connection, with a refusal or without an answer.
func succeeds(ctx context.Context, t *testing.T, req *zmtp.Socket, mayEnd bool, frames ...string) bool {
	begun := time.Now()
	status, body := request(ctx, req, frames...)
	if status == "not done: unreachable" && mayEnd {
		if _, err := req.Receive(sim.WithTimeout(t, time.Second)); err != nil {
			status = ""
		}
	}

	if took := time.Since(begun); took > 100*time.Millisecond || status != "ok" && (status != "" || !mayEnd) {
		t.Errorf("%q: after %v: %s: %.200s", frames, took, status, body)
	}
	return status == "ok"
}

// A node that stops routes requests while it finishes those of a client that keeps making slow ones.
func TestStoppingNodeRoutes(t *testing.T) {
	for _, owner := range []string{"alpha", "bravo"} {
		t.Run("slow handler on "+owner, func(t *testing.T) {
			kithtest.Virtual(t, 3, options(), func(t *testing.T, c *kithtest.Cluster) {
				ctx := sim.WithTimeout(t, time.Hour)
				sim.NoError(c.Node("charlie").Group("db").Join(ctx))
				sim.Must(t, c.Node(owner).Handle("slow", replyWith(func(transport.Message) []byte {
					time.Sleep(kith.DefaultDrainTimeout * 2 / 3)
					return nil
				})))

				var clients sync.WaitGroup
				defer clients.Wait()
				time.Sleep(time.Second)
				slow := connect(t, c, "alpha", zmtp.REQ)
				clients.Go(func() {
					status, body := "ok", ""
					for status == "ok" {
						status, body = request(ctx, slow, "slow")
					}
					if status != "not done: unreachable" && (status != "" || owner != "alpha") {
						t.Errorf("the last slow request: %s: %s", status, body)
					}
				})
				for _, option := range []string{"timeout=1s", "node=charlie", "leader=db"} {
					req := connect(t, c, "alpha", zmtp.REQ)
					clients.Go(func() {
						for succeeds(ctx, t, req, true, "kith.ping", "", option) {
							time.Sleep(30 * time.Millisecond)
						}
					})
				}

				time.Sleep(100 * time.Millisecond)
				sim.TakesAtMost(t, 5*time.Second, "the stop", func() { c.Leave("alpha") })
			})
		})
	}
}

// deployment counts what the handlers of a random test have done.
type deployment struct {
	ran      sync.Map // the bodies of requests
	pictures atomic.Int32
}

func (d *deployment) run(t *testing.T) func(context.Context, *kithtest.Cluster, *kith.Node) error {
	picture := make([]byte, pictureSize)
	serve := replyWith(func(m transport.Message) []byte {
		if _, again := d.ran.LoadOrStore(string(m.Body), true); again {
			t.Errorf("request %s has run twice", m.Body)
		}
		if strings.HasPrefix(string(m.Body), "stalled") {
			d.pictures.Add(1)
		}
		return picture
	})

	return func(ctx context.Context, _ *kithtest.Cluster, node *kith.Node) error {
		if err := node.Handle("picture", serve, transport.Concurrency(2)); err != nil {
			return err
		}
		<-ctx.Done()
		return nil
	}
}

// Stops, kills and stalled clients delay no request of another client, and run none twice. Each
// restart costs a socket at most one answer, and a stalled client no more memory than its budget.
func TestRandomDeploys(t *testing.T) {
	long.Test(t)
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			var d deployment
			opts := options()
			opts.Seed, opts.Run = seed, d.run(t)
			kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) { d.test(t, c, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func (d *deployment) test(t *testing.T, c *kithtest.Cluster, chance *rand.Rand) {
	ctx, names := sim.WithTimeout(t, time.Hour), kithtest.Names(3)
	for _, name := range names {
		c.Network().LimitWindow(c.Addr(name), kithtest.ClientAddr(), 2*pictureSize)
	}

	for round := range 6 {
		time.Sleep(2 * time.Second)
		calling, stop := context.WithCancel(ctx)
		var callers sync.WaitGroup
		victim, kills := names[chance.IntN(3)], chance.IntN(3) == 0
		for _, name := range names {
			req := connect(t, c, name, zmtp.REQ)
			callers.Go(func() { keepCalling(calling, t, req, fmt.Sprint(round, name), name == victim) })
		}
		time.Sleep(time.Second)

		before, heapBefore := d.pictures.Load(), liveHeap()
		stalled := connect(t, c, names[chance.IntN(3)], zmtp.DEALER)
		for id := range 200 {
			receiver := []string{"timeout=1m", "node=" + names[chance.IntN(3)]}[chance.IntN(2)]
			sim.Must(t, send(ctx, stalled, "id", "", "picture", fmt.Sprint("stalled", round, "/", id), receiver))
		}
		time.Sleep(time.Duration(chance.IntN(1000)) * time.Millisecond)
		if grown := liveHeap() - heapBefore; grown > 4*backlog { // with the buffers of the network and the nodes
			t.Errorf("round %d: a client that does not read costs %d KiB", round, grown>>10)
		}

		if kills {
			c.Kill(victim)
		} else {
			c.Leave(victim)
		}
		c.Restart(victim)
		time.Sleep(time.Second)

		if n := d.pictures.Load() - before; n > backlog/pictureSize+4 {
			t.Errorf("round %d: %d pictures were made for a client that does not read", round, n)
		}
		stalled.Close()
		stop()
		callers.Wait()
	}
}

// liveHeap returns the bytes that the process uses.
func liveHeap() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// keepCalling makes requests until ctx ends, or the socket's node does.
func keepCalling(ctx context.Context, t *testing.T, req *zmtp.Socket, name string, mayEnd bool) {
	defer req.Close()
	for id := 0; wakeup.Sleep(ctx, 400*time.Millisecond); id++ {
		if !succeeds(context.WithoutCancel(ctx), t, req, mayEnd, "picture", fmt.Sprint(name, "/", id)) {
			return
		}
	}
}
