package transport

import (
	"context"
	"encoding/json"
	"errors"
)

// In a full mesh, a node that makes calls asks each peer which subjects it handles.

// subjectHandlers replies with the subjects that a node handles, as soon as the revision of that
// list differs from the revision in the request.
const subjectHandlers = "kith.handlers"

// changesHeader, if not empty, lets subjectHandlers reply with the changes alone.
const changesHeader = "changes"

// appendFromMesh appends the connected peers that handle the subject and were not asked yet.
func (s *search) appendFromMesh(all []candidate, peers []*Peer) ([]candidate, findings) {
	m := s.m
	m.followHandlers()

	found := findings{complete: true}
	for _, p := range peers {
		c := p.conn.Load()
		if c == nil {
			found.complete = found.complete && p.Status().State == Unknown
			continue
		}

		priority, handled, known := c.handles.find(s.subject)
		if !known {
			found.complete, found.awaited = false, true
		} else if handled && !s.hasAsked(p.name) {
			all = append(all, candidate{name: p.name, priority: priority, load: c.pending.len(), state: Up})
		}
	}

	if len(all) == 0 {
		found.joining = m.isJoining()
		found.early = found.joining
	}
	return all, found
}

// followHandlers makes this messenger keep track of the subjects that its peers handle. Tracking
// begins with the first Call.
func (m *Messenger) followHandlers() {
	if m.followsHandlers.Load() {
		return
	}
	m.mu.Lock()
	m.followsHandlers.Store(true)
	dialed := m.connsLocked(func(c *peerConn) bool {
		return c.remote.Dialed && c.peer != nil && !c.peer.onDemand.Load() && c.remote.Name != m.self.Name
	})
	m.mu.Unlock()
	for _, c := range dialed {
		c.followHandlers()
	}
}

// followHandlers keeps c.handles up to date until the connection ends.
func (c *peerConn) followHandlers() {
	if !c.m.followsHandlers.Load() || c.following.Swap(true) {
		return
	}
	c.m.spawn(func() {
		var wait retryDelay
		request := Message{Subject: subjectHandlers, Header: Header{changesHeader: "1"}}
		for !c.isClosed() {
			a, _ := c.request(c.m.handlers, request, "")
			var list handlerList
			switch {
			case a.err == nil && json.Unmarshal(a.body, &list) == nil:
				c.handles.update(list)
				request.Body, _ = json.Marshal(list.Revision)
				continue
			case errors.Is(a.err, ErrTooLarge) && request.Body != nil: // the whole list may be shorter
				request.Body = nil
				continue
			case errors.Is(a.err, ErrTooLarge):
				c.warn("a peer's list of handlers exceeds Limits.Message", "err", a.err)
				c.handles.update(handlerList{})
				if !c.m.sleep(sweepInterval) {
					return
				}
			case a.err != nil && !errors.Is(a.err, ErrOverloaded): // the peer is closing
				c.handles.update(handlerList{})
				return
			}
			select {
			case <-wait.next():
			case <-c.closed:
			}
		}
	})
}

// listHandlers serves subjectHandlers.
func (m *Messenger) listHandlers(ctx context.Context, r Message) (Message, error) {
	var known uint64
	_ = json.Unmarshal(r.Body, &known) // empty in the first request
	select {
	case <-m.services.changedSince(known):
	case <-ctx.Done():
		return Message{}, ctx.Err()
	}

	if r.Header[changesHeader] == "" {
		known = 0
	}
	body, err := json.Marshal(m.services.list(known))
	return Message{Body: body}, err
}
