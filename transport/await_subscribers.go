package transport

import (
	"context"
	"slices"
	"sync"
)

// subjectSubscribed replies when the node that sends the request has confirmed all subscriptions of
// the node that gets it.
const subjectSubscribed = "kith.subscribed"

// AwaitSubscribers waits until this node knows the subscriptions of the named peers, or ctx ends. A
// node that has just started calls it, so that its first publications reach them. It does not wait for
// peers that are down, that are not hubs, or whose release cannot tell. It returns at once if a hub
// passes this node's publications on. Only package kith calls it.
func (m *Messenger) AwaitSubscribers(ctx context.Context, peers []string) {
	layout := m.layout.Load()
	if !layout.isRegularHub {
		return
	}

	var asking sync.WaitGroup
	defer asking.Wait()
	for _, p := range layout.hubs {
		if !slices.Contains(peers, p.name) {
			continue
		}
		asking.Go(func() {
			m.poll(ctx, func() bool { return p.Status().State != Connecting })
			if c := p.conn.Load(); c != nil {
				c.request(ctx, Message{Subject: subjectSubscribed}, "") // after an error, the subscribers get a LagError
			}
		})
	}
}

// awaitSubscribed serves subjectSubscribed.
func (m *Messenger) awaitSubscribed(ctx context.Context, r Message) (Message, error) {
	if p := m.findPeer(r.Peer); p != nil {
		m.poll(ctx, func() bool { return m.subs.areKnownAt(p.conn.Load()) })
	}
	return Message{}, nil
}

// areKnownAt reports whether the other end of a dialed connection, which may be nil, has confirmed all
// prefixes.
func (t *subscriptions) areKnownAt(c *peerConn) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()

	_, attached := t.conns[c]
	return len(t.index.byPrefix) == 0 || attached && c.announced.queue.len()+len(c.announced.unconfirmed) == 0
}
