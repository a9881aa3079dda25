package transport

import (
	"errors"
	"sync"
	"time"
)

// batchDelay is the pause after a hub has reported changes to a node. The first change is reported
// at once. The many changes of a fleet that starts or stops are reported in batches.
const batchDelay = 10 * time.Millisecond

var errNotPeer = errors.New("kith: packet kind not allowed for clients")

// registry is a hub's knowledge of the handlers in a fleet. Nodes offer their handlers along the
// connections that they have dialed, and watch the subjects that they call.
type registry struct {
	mu       sync.Mutex
	offers   map[string]map[string]offer    // by subject and node
	watches  map[string]map[*watch]struct{} // by subject
	partners map[*peerConn]*partner
}

// offer is one node's handler of a subject.
type offer struct {
	conn     *peerConn
	priority int
}

// watch is a node's interest in the handlers of a subject.
type watch struct {
	conn    *peerConn
	id      uint64
	subject string
}

// partner is the registry's state for one accepted connection.
type partner struct {
	offered  map[string]struct{} // subjects
	watches  map[uint64]*watch
	unsent   map[*watch]priorityChanges
	flushing bool // a goroutine runs report
}

func (r *registry) init() {
	r.offers = map[string]map[string]offer{}
	r.watches = map[string]map[*watch]struct{}{}
	r.partners = map[*peerConn]*partner{}
}

// partnerLocked returns the partner of a connection, and creates the partner if necessary.
func (r *registry) partnerLocked(c *peerConn) (*partner, error) {
	switch {
	case c.remote.Name == "":
		return nil, errNotPeer
	case c.isClosed(): // connClosed runs only after c is marked as closed
		return nil, ErrUnreachable
	case r.partners[c] == nil:
		r.partners[c] = &partner{offered: map[string]struct{}{}, watches: map[uint64]*watch{}}
	}
	return r.partners[c], nil
}

// offer handles a kindOffer packet.
func (r *registry) offer(c *peerConn, h head) error {
	changes, err := parseChanges(h)
	if err != nil {
		return err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	p, err := r.partnerLocked(c)
	if err != nil {
		return err
	}

	for subject, change := range changes { // apply removals first, because they make room
		if change.removed {
			delete(p.offered, subject)
			r.changeLocked(c, subject, change)
			delete(changes, subject)
		}
	}

	for subject, change := range changes {
		_, known := p.offered[subject]
		exempt := known || subject == subjectCarrier || c.remote.Name == c.m.self.Name
		if !exempt && len(p.offered) >= c.m.config.Limits.Prefixes {
			err = errPrefixLimit
			continue
		}
		p.offered[subject] = struct{}{}
		r.changeLocked(c, subject, change)
	}
	return err
}

// changeLocked records a change of a node's handler, and schedules a report to the watchers.
func (r *registry) changeLocked(c *peerConn, subject string, change priorityChange) {
	node, offers := c.remote.Name, r.offers[subject]
	if current, ok := offers[node]; ok && current.conn.serial > c.serial {
		return // the node has connected again
	}

	switch {
	case change.removed:
		if delete(offers, node); len(offers) == 0 {
			delete(r.offers, subject)
		}
	case offers == nil:
		r.offers[subject] = map[string]offer{node: {c, change.priority}}
	default:
		offers[node] = offer{c, change.priority}
	}

	for w := range r.watches[subject] {
		r.unsentLocked(w)[node] = change
	}
}

// watch handles a kindWatch packet. The first report has all handlers of the subject.
func (r *registry) watch(c *peerConn, h head) error {
	w := &watch{conn: c, id: h.id, subject: string(h.subject)}

	r.mu.Lock()
	defer r.mu.Unlock()
	p, err := r.partnerLocked(c)
	switch {
	case err != nil:
		return err
	case p.watches[w.id] != nil:
		return errDuplicate
	case len(p.watches) >= c.m.config.Limits.Prefixes:
		return errPrefixLimit
	}

	p.watches[w.id] = w
	if r.watches[w.subject] == nil {
		r.watches[w.subject] = map[*watch]struct{}{}
	}
	r.watches[w.subject][w] = struct{}{}

	changes := r.unsentLocked(w)
	for node, o := range r.offers[w.subject] {
		changes[node] = priorityChange{priority: o.priority}
	}

	c.m.loopback.offerHandlers() // this hub may not know yet that it is in a fleet
	return nil
}

// unwatch handles a kindUnwatch packet.
func (r *registry) unwatch(c *peerConn, id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.partners[c]; p != nil && p.watches[id] != nil {
		r.removeLocked(p, p.watches[id])
	}
}

func (r *registry) removeLocked(p *partner, w *watch) {
	delete(p.watches, w.id)
	delete(p.unsent, w)
	if delete(r.watches[w.subject], w); len(r.watches[w.subject]) == 0 {
		delete(r.watches, w.subject)
	}
}

// connClosed removes the handlers and watches of a connection.
func (r *registry) connClosed(c *peerConn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.partners[c]
	if p == nil {
		return
	}

	for _, w := range p.watches {
		r.removeLocked(p, w)
	}
	delete(r.partners, c)
	for subject := range p.offered {
		r.changeLocked(c, subject, priorityChange{removed: true})
	}
}

// unsentLocked returns the changes for the next report to a watch, and schedules that report. A slow
// node gets only the latest change of each handler.
func (r *registry) unsentLocked(w *watch) priorityChanges {
	p := r.partners[w.conn]
	if p.unsent == nil {
		p.unsent = map[*watch]priorityChanges{}
	}
	if p.unsent[w] == nil {
		p.unsent[w] = priorityChanges{}
	}

	if !p.flushing {
		p.flushing = w.conn.m.spawn(func() { r.report(w.conn, p) })
	}
	return p.unsent[w]
}

// report sends changes to a node until there are none.
func (r *registry) report(c *peerConn, p *partner) {
	for unsent := r.takeUnsent(p); len(unsent) > 0; unsent = r.takeUnsent(p) {
		for w, changes := range unsent {
			parts := changes.headers()
			for i, part := range parts {
				report := packet{kind: kindProviders, id: w.id, header: part}
				if i == len(parts)-1 {
					report.value = lastPart
				}
				if c.sendWaiting(c.m.closing, report) != nil {
					return
				}
			}
		}

		if !c.m.sleep(batchDelay) {
			return
		}
	}
}

// takeUnsent returns the next reports. If there are none, the goroutine that runs report must end.
func (r *registry) takeUnsent(p *partner) map[*watch]priorityChanges {
	r.mu.Lock()
	defer r.mu.Unlock()
	unsent := p.unsent
	p.unsent, p.flushing = nil, len(unsent) > 0
	return unsent
}
