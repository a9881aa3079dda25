package main

import (
	"context"
	"log"

	"github.com/grafana/ckit"
	"github.com/grafana/ckit/peer"
	"github.com/grafana/ckit/shard"

	"github.com/kith-go/kith/bench/harness"
)

// ringTokens is the larger of the two numbers of tokens that ckit recommends.
const ringTokens = 512

// ringWorker owns the shards that its view of a gossip ring gives it.
type ringWorker struct {
	*router
	node   *ckit.Node
	others []string // addresses
}

func startRing(_ context.Context, s harness.Spec, j *journal) (system, error) {
	self := s.Members[s.Node]
	r, err := startRouter(self, j, shard.Ring(ringTokens))
	if err != nil {
		return nil, err
	}

	w := &ringWorker{router: r}
	for _, m := range s.Members {
		if m != self {
			w.others = append(w.others, m.ClientAddr())
		}
	}

	w.node, err = ckit.NewNode(r.client, ckit.Config{Name: self.Name, AdvertiseAddr: self.ClientAddr(), Sharder: r.sharder})
	if err != nil {
		return nil, err
	}
	r.mux.Handle(w.node.Handler())
	return w, nil
}

func (w *ringWorker) work(ctx context.Context, job workJob) error {
	w.setCount(job.Shards)
	w.node.Observe(ckit.FuncObserver(func([]peer.Peer) bool {
		w.update()
		return true
	}))

	if err := w.node.Start(w.others); err != nil {
		return err
	}
	return w.announce(ctx, peer.StateParticipant)
}

// announce changes the worker's state, and then exchanges the whole state with all others. That is
// more than ckit asks for. Without it, a worker that misses the gossip disagrees with the others
// until its next exchange, up to half a minute later.
func (w *ringWorker) announce(ctx context.Context, state peer.State) error {
	if err := w.node.ChangeState(ctx, state); err != nil {
		return err
	}
	return w.node.Start(w.others)
}

// update serves the shards that the ring gives this worker.
func (w *ringWorker) update() {
	for index := range w.count() {
		w.setOwned(index, w.wants(index))
	}
}

// stop leaves as ckit documents it: the state terminating first.
func (w *ringWorker) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), harness.DrainTimeout)
	defer cancel()

	if err := w.announce(ctx, peer.StateTerminating); err != nil {
		log.Print(err)
	}
	if err := w.node.Stop(); err != nil {
		log.Print(err)
	}
	w.close()
}
