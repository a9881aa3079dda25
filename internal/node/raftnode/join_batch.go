package raftnode

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/peers"
)

// batchPause is the least time between two batches of joins at one member. Each new list costs every
// node a write to its disk.
const batchPause = 250 * time.Millisecond

// joinBatch collects the requests to join that arrive while this member writes the list, so that
// one write adds them all. The caller that finds no write in progress makes the next one. The zero
// value is ready to use.
type joinBatch struct {
	mu      sync.Mutex // guards the fields below
	waiting []*pendingJoin
	writing bool
	last    time.Time // when the latest write that changed the list ended
}

// pendingJoin is a request that waits for its batch.
type pendingJoin struct {
	applicant
	// partners move in the same edit, to free the address that this node asks for.
	partners []applicant
	// vacates names an entry that gives up that address in the same edit.
	vacates string
	// patient means that the node waits if another entry has that address.
	patient bool

	// turn receives true if this request has to write the next batch, and false when reply is set.
	turn  chan bool
	reply peerlist.JoinReply
}

// addToList adds a node to the agreed list, or updates its entry. It blocks for two writes at most,
// each of which ends after joinTimeout or with this node.
func (n *Node) addToList(p *pendingJoin) peerlist.JoinReply {
	b := &n.joins
	p.turn = make(chan bool, 1)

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
		wakeup.Sleep(n.running, pause)
	}

	b.mu.Lock()
	batch := b.waiting
	b.waiting = nil
	b.mu.Unlock()

	changed := n.writeBatch(batch)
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

// writeBatch applies the requests to the agreed list in one write, and sets their replies. A request
// that is invalid does not affect the others.
func (n *Node) writeBatch(batch []*pendingJoin) (changed bool) {
	ctx, cancel := n.cfg.Late.WithTimeout(n.running, joinTimeout, 2*late.Commit)
	defer cancel()

	var edits []*pendingJoin
	list, err := n.EditPeers(ctx, func(list *peers.Peers) (*peers.Peers, error) {
		edits = nil
		for _, p := range batch {
			var next *peers.Peers
			if next, p.reply = p.apply(list); next != list {
				list, edits = next, append(edits, p)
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

	for _, p := range edits {
		n.log.Info("added a node to the peers list, at its own request", "name", cmp.Or(p.Rename, p.name), "addr", cmp.Or(p.Advertise, p.from.String()))
	}
	return len(edits) > 0
}
