package kith

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/kith-go/kith/internal/doctor"
	"github.com/kith-go/kith/internal/node/gossip"
	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/membership"
)

// Members returns the nodes that gossip knows, including this one, sorted by PID and name. The
// caller owns the slice. Observers are included while they run.
func (n *Node) Members() []membership.Member { return n.gossip.Members() }

// WatchMembers streams what gossip knows: first the current members, without changes, then a view
// after each change. Slow readers get several changes in one view; View.Skipped counts changes that
// were dropped. The stream ends when ctx ends, or with [ErrClosed] when the node has ended.
func (n *Node) WatchMembers(ctx context.Context) iter.Seq2[membership.View, error] {
	return func(yield func(membership.View, error) bool) {
		for view, err := range n.gossip.Watch(ctx) {
			if !yield(view, translateClosed(err)) {
				return
			}
		}
	}
}

func translateClosed(err error) error {
	if errors.Is(err, membership.ErrClosed) {
		return ErrClosed
	}
	return err
}

// awaitConflict ends the node if another one had its name first.
func (n *Node) awaitConflict() {
	select {
	case <-n.running.Done():
	case err := <-n.gossip.Fatal():
		n.log.Error("this node must stop", "error", err)
		go n.end(fmt.Errorf("kith: %w", err)) // end waits for this goroutine, and Close for end
	}
}

// watchGossip acts on what gossip reports: addresses for messages, peers that are back, and peers
// that are missing.
func (n *Node) watchGossip() {
	observers := gossip.NewObserverReport()
	n.wg.Go(func() { observers.Run(n.running, n.timeline, n.log) })

	missing := ""
	for view := range n.gossip.Watch(n.running) {
		if n.running.Err() != nil {
			return
		}

		if onlyNewObservers(view) {
			wakeup.Signal(n.observersMet)
		} else {
			n.applying.Lock()
			n.routeMessages(n.list.Get(), view.Members)
			n.applying.Unlock()
		}

		for _, c := range view.Changes {
			switch m := c.Member; {
			case m.Local:
			case m.Observer:
				observers.Add(c)
			default:
				gossip.Record(n.timeline, c)
				if m.Status == membership.StatusAlive {
					n.raft.Reconnect(m.Name)
				}
			}
		}
		missing = n.logMissing(missing, view.Members)
	}
}

// alive reports whether gossip sees the node with this name.
func (n *Node) alive(name string) bool {
	m, _ := n.gossip.Member(name)
	return m.Status == membership.StatusAlive
}

// logMissing logs the names of missing peers if they have changed, and returns them.
func (n *Node) logMissing(before string, members []membership.Member) string {
	var names []string
	for _, m := range doctor.Missing(n.list.Get(), members, nil) {
		names = append(names, m.Name)
	}

	now := fmt.Sprint(names)
	switch {
	case now == before || before == "" && len(names) == 0:
	case len(names) > 0:
		n.log.Info("waiting for peers", "missing", names)
	default:
		n.log.Info("all peers are alive")
	}
	return now
}
