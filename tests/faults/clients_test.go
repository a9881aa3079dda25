package faults_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// sharedClient is a program with one client ID and handles on several nodes. It renews its session
// through random nodes. While there are faults, it sometimes ends the session or lets it time out.
type sharedClient struct {
	c      *kithtest.Cluster
	ttl    time.Duration
	chance *rand.Rand // of renew
}

// newSharedClient chooses a TTL that fits the cluster: the session of a client does not adapt.
func newSharedClient(c *kithtest.Cluster, seed uint64, b *budget) *sharedClient {
	return &sharedClient{c: c, ttl: 2*time.Second + 8*b.write(), chance: rand.New(rand.NewPCG(seed, 3))}
}

// handle returns a new handle. The caller closes it.
func (s *sharedClient) handle(node *kith.Node) *kith.Client { return node.Client("shared", s.ttl) }

// renew keeps the session until ctx ends, and without fail once faults has ended.
func (s *sharedClient) renew(ctx, faults context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()

	for wakeup.Sleep(ctx, s.ttl/5) {
		nodes := s.c.Nodes()
		if len(nodes) == 0 {
			continue
		}

		node, action := nodes[s.chance.IntN(len(nodes))], s.chance.IntN(24)
		if action == 0 {
			wakeup.Sleep(faults, s.ttl)
		}
		end := action <= 2 && faults.Err() == nil
		wg.Go(func() { // the node may be cut off
			handle := s.handle(node)
			defer handle.Close()
			ctx, cancel := context.WithTimeout(ctx, s.ttl)
			defer cancel()

			if end && action > 0 {
				_ = handle.End(ctx)
			} else {
				_, _, _ = handle.Renew(ctx)
			}
		})
	}
}

// end ends the session, with the slots of handles whose nodes have crashed.
func (s *sharedClient) end(t *testing.T) {
	t.Helper()
	handle := s.handle(s.c.Nodes()[0])
	defer handle.Close()

	if err := handle.End(sim.WithTimeout(t, time.Minute)); err != nil && !errors.Is(err, kith.ErrSessionEnded) {
		t.Errorf("after the faults: %v", err)
	}
}

// handleSpecs are the queues of the shared client's handles. They are separate from queueSpecs,
// because the slots of a crashed handle block a queue for as long as the session is renewed.
var handleSpecs = []queueSpec{{"h-lock", 1, false}, {"h-group", 1, true}, {"h-led", 1, true}}

// runHandles starts a client for each of handleSpecs on the last three nodes, each with handles of
// its own. It returns when ctx has ended and all are done.
func (q *queueClients) runHandles(ctx context.Context, shared *sharedClient) {
	var wg sync.WaitGroup
	defer wg.Wait()

	wg.Go(func() { shared.renew(ctx, ctx) })
	for n := len(q.names) - 3; n < len(q.names); n++ {
		for i, spec := range handleSpecs {
			c := q.newClient(n, firstHandleClient+i, spec)
			wg.Go(func() { c.useHandles(ctx, shared) })
		}
	}
}

// useHandles holds a few times with each of a series of handles.
func (c *queueClient) useHandles(ctx context.Context, shared *sharedClient) {
	for c.pause(ctx, c.think) {
		node := c.node()
		if node == nil {
			continue
		}

		c.handle = shared.handle(node)
		for range 1 + c.chance.IntN(3) {
			if c.pause(ctx, 5*c.think) {
				c.holdOnce(ctx, node)
			}
		}
		c.handle.Close()
	}
}
