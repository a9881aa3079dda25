package consensus

import (
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/state"
)

// roster has the other nodes that a member knows. The member and its parts share one roster. Only
// peers may be used without raftMu.
type roster struct {
	known *facts
	// peers has the other members, by Raft ID. The Raft loop replaces it, never modifies it.
	peers    atomic.Pointer[map[uint64]*peer]
	attached map[uint64]*attachment // by the observer's ID
}

func newRoster(known *facts) *roster {
	r := &roster{known: known, attached: make(map[uint64]*attachment)}
	r.peers.Store(new(make(map[uint64]*peer)))
	return r
}

// peer returns another member, nil if this node has not heard of it or it has left the cluster.
func (r *roster) peer(id uint64) *peer { return (*r.peers.Load())[id] }

// allPeers returns the other members, by Raft ID. The result is read-only.
func (r *roster) allPeers() map[uint64]*peer { return *r.peers.Load() }

// sendFrame sends a frame to another member or, on the Raft loop, to an observer. It returns false if
// the frame was not queued.
func (r *roster) sendFrame(to uint64, kind link.Kind, body []byte) bool {
	switch p := r.peer(to); {
	case p != nil:
		return p.pipes.Load().send(kind, body)
	case state.IsObserverID(to):
		a := r.attached[to]
		return a != nil && a.conn.Send(kind, body)
	}
	return false
}

// other returns the member or the attached observer with this ID, nil if there is none.
func (r *roster) other(id uint64) *peer {
	if a := r.attached[id]; a != nil {
		return &a.peer
	}
	return r.peer(id)
}

// nodeName returns the name of a member or an attached observer.
func (r *roster) nodeName(id uint64) string {
	if a := r.attached[id]; a != nil {
		return a.GetName()
	}
	return r.known.name(id)
}

// majorityTime returns how long the fastest majority takes to answer. It includes this node,
// which takes no time.
func (r *roster) majorityTime(of func(*peer) time.Duration) time.Duration {
	return r.known.electorate().MajorityTime(func(id uint64) time.Duration {
		if p := r.peer(id); p != nil {
			return of(p)
		}
		return 0
	})
}
