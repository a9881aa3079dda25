package messaging

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/node/raftnode"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/membership"
)

// Router keeps a Messenger up to date with the addresses of the other nodes. It is safe for
// concurrent use.
type Router struct {
	messenger *Messenger
	list      *peerlist.List
	gossip    *membership.Gossip
	raft      *raftnode.Node

	observersMet chan struct{} // capacity 1: gossip has reported new observers
	updating     sync.Mutex    // serialises Update
}

// NewRouter returns a Router that takes the nodes from the list, from gossip and from the
// replicated state.
func NewRouter(m *Messenger, list *peerlist.List, gossip *membership.Gossip, raft *raftnode.Node) *Router {
	return &Router{
		messenger:    m,
		list:         list,
		gossip:       gossip,
		raft:         raft,
		observersMet: make(chan struct{}, 1),
	}
}

// Update passes the current addresses to the messenger. It does not block.
func (r *Router) Update() {
	r.updating.Lock()
	defer r.updating.Unlock()

	r.messenger.SetPeers(r.list.Get(), r.withRegistered(r.gossip.Members()))
}

// GossipChanged acts on a new view of gossip. It does not block. If the only news is that observers
// have joined, it leaves the update to Run, which handles many observers at once.
func (r *Router) GossipChanged(view membership.View) {
	urgent := func(c membership.Change) bool {
		return !c.Member.Observer || c.Kind != membership.Joined
	}
	if len(view.Changes) == 0 || view.Skipped > 0 || slices.ContainsFunc(view.Changes, urgent) {
		r.Update()
	} else {
		wakeup.Signal(r.observersMet)
	}
}

// Refresh implements transport.Config.Refresh. Run delays its updates, so gossip can show an observer
// that the messenger does not know yet.
func (r *Router) Refresh(peer string) {
	isObserver := func(m membership.Member) bool { return m.Observer && m.Status == membership.StatusAlive }
	if m, _ := r.gossip.Member(peer); isObserver(m) || peer == "" && slices.ContainsFunc(r.gossip.Members(), isObserver) {
		r.Update()
	}
}

// Run updates the routes when the observers in the replicated state change, or gossip reports new
// observers. It blocks until ctx ends.
func (r *Router) Run(ctx context.Context) {
	changed, cancel := r.raft.WatchObservers()
	defer cancel()

	for {
		r.Update()

		// The cost of an update grows with the observers, and so does the number of changes while
		// a fleet starts.
		pause := time.Duration(len(r.raft.Observers())) * 4 * time.Millisecond
		if !wakeup.Sleep(ctx, min(pause, time.Second/2)) {
			return
		}

		select {
		case <-changed:
		case <-r.observersMet:
		case <-ctx.Done():
			return
		}
	}
}

// withRegistered adds the observers of the replicated state to members, which it may change. An
// observer can hold a lock, and must then be reachable, before gossip has reported it.
func (r *Router) withRegistered(members []membership.Member) []membership.Member {
	registered := r.raft.Observers()
	if len(registered) == 0 {
		return members
	}

	known := make(map[string]int, len(members))
	for i, m := range members {
		known[m.Name] = i
	}

	for _, o := range registered {
		m := membership.Member{
			Name:        o.Name,
			Addr:        o.Addr,
			MessagePort: o.MessagePort,
			Status:      membership.StatusAlive,
			Incarnation: membership.Incarnation(o.Incarnation),
			Observer:    true,
		}
		if i, ok := known[o.Name]; !ok {
			members = append(members, m)
		} else if old := members[i]; old.Observer && !old.Local && old.Incarnation < m.Incarnation {
			members[i] = m
		}
	}
	return members
}
