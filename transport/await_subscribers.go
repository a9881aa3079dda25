package transport

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
)

// subjectSubscribed replies when the node that sends the request has answered all subscriptions of
// the node that gets it. The reply is a JSON array with the result of hubsToSkip.
const subjectSubscribed = "kith.subscribed"

// AwaitSubscribers waits until this node knows the subscriptions of the named peers, or ctx ends. A
// node that has just started calls it, so that its first publications reach them. It does not wait for
// peers that are down, that are not hubs, or whose release cannot tell, or for a peer of which another
// says that it has no subscriptions. It returns at once if a hub passes this node's publications on.
// Only package kith calls it.
func (m *Messenger) AwaitSubscribers(ctx context.Context, peers []string) {
	layout := m.layout.Load()
	if !layout.isRegularHub {
		return
	}

	var asks []func()
	skip := map[string]context.CancelFunc{}
	for _, p := range layout.hubs {
		if !slices.Contains(peers, p.name) {
			continue
		}

		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		skip[p.name] = cancel
		asks = append(asks, func() {
			for _, name := range p.askSubscribed(ctx) {
				if cancel := skip[name]; cancel != nil {
					cancel()
				}
			}
		})
	}

	var asking sync.WaitGroup
	for _, ask := range asks { // only now, because they read skip
		asking.Go(ask)
	}
	asking.Wait()
}

// askSubscribed sends a request to subjectSubscribed, and returns the names in the reply. After an
// error there are none, and the peer's subscribers get a LagError if they miss a publication.
func (p *Peer) askSubscribed(ctx context.Context) (names []string) {
	p.m.poll(ctx, func() bool { return p.Status().State != Connecting })
	if c := p.conn.Load(); c != nil {
		if a, _ := c.request(ctx, Message{Subject: subjectSubscribed}, ""); a.err == nil {
			_ = json.Unmarshal(a.body, &names)
		}
	}
	return names
}

// awaitSubscribed serves subjectSubscribed.
func (m *Messenger) awaitSubscribed(ctx context.Context, r Message) (Message, error) {
	p := m.findPeer(r.Peer)
	if p == nil {
		return Message{}, nil
	}

	m.poll(ctx, func() bool { return m.subs.areKnownAt(p.conn.Load()) })
	body, err := json.Marshal(m.hubsToSkip())
	return Message{Body: body}, err
}

// hubsToSkip returns the hubs for which a starting node need not wait: those that have announced no
// subscription to this node, unless they may be about to connect. Every hub gets the same announcements.
func (m *Messenger) hubsToSkip() (names []string) {
	connected, subscribes := map[string]bool{}, map[string]bool{}
	for _, c := range m.allConns() {
		if c.isFromNode() {
			connected[c.remote.Name] = true
		}
	}
	for _, c := range m.subscribers.all() {
		subscribes[c.remote.Name] = true
	}

	for _, p := range m.layout.Load().hubs {
		if !subscribes[p.name] && (connected[p.name] || p.Status().State == Down) {
			names = append(names, p.name)
		}
	}
	return names
}

// areKnownAt reports whether the other end of a dialed connection, which may be nil, has confirmed or
// refused each prefix.
func (t *subscriptions) areKnownAt(c *peerConn) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()

	if _, attached := t.conns[c]; !attached {
		return len(t.index.byPrefix) == 0
	}
	return c.announced.queue.len() == 0 && len(c.announced.unconfirmed) == len(c.announced.refused)
}
