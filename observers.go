package kith

import (
	"slices"
	"time"

	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// routeMessages passes the addresses of the other nodes to the messenger. n.applying is held.
//
// It includes the observers of the replicated state: an observer can hold a lock, and must then be
// reachable, before gossip has reported it.
func (n *Node) routeMessages(list *peers.Peers, members []membership.Member) {
	registered := n.raft.Observers()
	if len(registered) == 0 {
		n.messages.SetPeers(list, members)
		return
	}

	members = slices.Clone(members)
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
		} else if members[i].Observer && !members[i].Local && members[i].Incarnation < m.Incarnation {
			members[i] = m
		}
	}
	n.messages.SetPeers(list, members)
}

// onlyNewObservers reports whether the changes of a view can wait for watchObservers.
func onlyNewObservers(view membership.View) bool {
	urgent := func(c membership.Change) bool { return !c.Member.Observer || c.Kind != membership.Joined }
	return len(view.Changes) > 0 && view.Skipped == 0 && !slices.ContainsFunc(view.Changes, urgent)
}

// watchObservers follows the observers of the replicated state, and the new ones of gossip.
func (n *Node) watchObservers() {
	changed, cancel := n.raft.WatchObservers()
	defer cancel()

	for {
		n.applying.Lock()
		n.routeMessages(n.list.Get(), n.Members())
		n.applying.Unlock()

		// The cost of a change grows with the observers, and so does their number while a fleet starts.
		if !wakeup.Sleep(n.running, min(time.Duration(len(n.raft.Observers()))*4*time.Millisecond, time.Second/2)) {
			return
		}
		select {
		case <-changed:
		case <-n.observersMet:
		case <-n.running.Done():
			return
		}
	}
}
