package listing

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/roster/placement"
	"github.com/kith-go/kith/peers"
)

// batchPause is the least time between two batches of joins at one member. Each new list costs every
// node a write to its disk.
const batchPause = 250 * time.Millisecond

// batcher collects the requests to join that arrive while this member writes the list, so that one
// write adds them all. A caller that finds no write in progress performs the next write.
type batcher struct {
	node    Node
	running context.Context // ends with the node

	mu      sync.Mutex // guards the fields below
	waiting []*pendingJoin
	writing bool
	last    time.Time // when the latest write that changed the list ended
}

// pendingJoin is a request that waits for its batch.
type pendingJoin struct {
	placement.Decision

	// turn receives true if this request has to write the next batch, and false when reply is set.
	turn  chan bool
	reply peerlist.JoinReply
}

// apply carries out a decision. It blocks for the write in progress, and then for the write that
// contains the decision.
func (b *batcher) apply(d placement.Decision) peerlist.JoinReply {
	p := &pendingJoin{Decision: d, turn: make(chan bool, 1)}

	b.mu.Lock()
	b.waiting = append(b.waiting, p)
	first := !b.writing
	b.writing = true
	b.mu.Unlock()

	if !first && !<-p.turn {
		return p.reply
	}

	b.mu.Lock()
	pause := batchPause - time.Since(b.last)
	b.mu.Unlock()
	if pause > 0 {
		wakeup.Sleep(b.running, pause)
	}

	b.mu.Lock()
	batch := b.waiting
	b.waiting = nil
	b.mu.Unlock()

	changed := b.write(batch)
	for _, other := range batch {
		other.turn <- false
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if changed {
		b.last = time.Now()
	}
	if b.writing = len(b.waiting) > 0; b.writing {
		b.waiting[0].turn <- true // buffered
	}
	return p.reply
}

// write applies the requests to the agreed list in one write, and sets their replies. A request
// that is invalid does not affect the others.
func (b *batcher) write(batch []*pendingJoin) (changed bool) {
	ctx, cancel := b.node.Late.WithTimeout(b.running, JoinTimeout, 2*late.Commit)
	defer cancel()

	var edits []placement.Request
	list, err := b.node.Cluster.PlacePeers(ctx, func(list *peers.Peers) (*peers.Peers, error) {
		edits = nil
		for _, p := range batch {
			var next *peers.Peers
			if next, p.reply = p.Apply(list); next != list {
				list, edits = next, append(edits, p.Request)
			}
		}
		return list, nil
	})

	later := ctx.Err() != nil || outcome.Of(err) == outcome.Unknown ||
		errors.Is(err, outcome.ErrNoQuorum) || errors.Is(err, outcome.ErrOverloaded) || errors.Is(err, peerlist.ErrNotMember)
	for _, p := range batch {
		if err != nil {
			p.reply = peerlist.Reject(later, "%v", err)
		} else if p.reply.Error == "" {
			p.reply.Peers = list
		}
	}
	if err != nil {
		return false
	}

	for _, r := range edits {
		b.node.Log.Info("added a node to the peers list, at its own request",
			"name", cmp.Or(r.Rename, r.Name), "addr", cmp.Or(r.Advertise, r.From.String()))
	}
	return len(edits) > 0
}
