package faults_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// A remote client that renews its session at random nodes keeps it while these fail. No node sees the session end
// before the client does (S11), and a crash of the node that opened it does not end it (S12).
func TestRemoteClientDuringRandomFaults(t *testing.T) {
	long.Costly(t)
	const ttl = 3 * time.Second
	renewed, opened := 0, 0 // in all seeds
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			kithtest.Virtual(t, 5, kithtest.Options{Seed: seed, Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				names := kithtest.Names(5)
				w := &nemesis{c: c, names: names, chance: rand.New(rand.NewPCG(seed, 1))}
				ctx, stop := context.WithTimeout(t.Context(), time.Minute)
				defer stop()
				client := &remoteClient{t: t, c: c, ttl: ttl, chance: rand.New(rand.NewPCG(seed, 2))}
				var wg sync.WaitGroup
				wg.Go(func() { client.run(ctx) })
				w.run(ctx)
				wg.Wait()
				healAll(t, c, names)
				renewed, opened = renewed+client.renewed, opened+client.opened
				t.Logf("%d renewals in %d sessions", client.renewed, client.opened)
			})
		})
	}
	if renewed < 80 || opened < 8 {
		t.Errorf("%d renewals in %d sessions: too few to test anything", renewed, opened)
	}
}

// remoteClient keeps a session by renewing it at random nodes.
type remoteClient struct {
	t               *testing.T
	c               *kithtest.Cluster
	ttl             time.Duration
	chance          *rand.Rand
	renewed, opened int

	mu      sync.Mutex // guards the fields below
	session uint64
	until   time.Time // when the session ends for the client
	early   bool      // its end has been reported as early
}

func (r *remoteClient) run(ctx context.Context) {
	for ctx.Err() == nil {
		if nodes := r.c.Nodes(); len(nodes) > 0 {
			r.renew(ctx, nodes[r.chance.IntN(len(nodes))])
		}
		pause := r.ttl / 6
		if r.chance.IntN(8) == 0 { // sometimes the session nearly ends, or does
			pause = 2 * r.ttl
		}
		time.Sleep(time.Duration(r.chance.Int64N(int64(pause))))
	}
}

func (r *remoteClient) renew(ctx context.Context, n *kith.Node) {
	ctx, cancel := context.WithTimeout(ctx, r.ttl/6)
	defer cancel()
	s, err := n.Sys().ClientSession(ctx, "client", r.ttl)
	if err != nil {
		return
	}
	name := n.Name()
	context.AfterFunc(s.Context(), func() {
		if errors.Is(context.Cause(s.Context()), kith.ErrSessionEnded) {
			r.sessionEnded(s.ID, name)
		}
	})
	sent := time.Now()
	if s.Renew(ctx) != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.renewed++
	if s.ID > r.session {
		r.opened++
		r.session, r.until, r.early = s.ID, time.Time{}, false
	}
	if until := sent.Add(r.ttl * 99 / 100); s.ID == r.session && until.After(r.until) {
		r.until = until
	}
}

func (r *remoteClient) sessionEnded(session uint64, at string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if left := time.Until(r.until); session == r.session && left > 0 && !r.early {
		r.early = true
		r.t.Errorf("%s sees the end of session %d %v before the client does", at, session, left)
	}
}
