package transport

import "time"

// This file decides when a subscription gets a LagError because this node had no connection to a
// carrier (see carrier.go). A subscription is established from the moment at which Ready would
// return. A gap before that moment is reported too, unless the program calls Ready, which discards
// the report.

// maxRounds limits the carriers whose rounds are kept. Forgetting a round only causes a needless
// LagError.
const maxRounds = 4096

// watchState is the progress of the watch of subjectCarrier on a connection to a hub.
type watchState uint8

const (
	watchNotNeeded watchState = iota // in a full mesh
	watchDue                         // the watch is sent before the first subscription
	watchSent
	watchAnswered
)

// isReadyLocked reports whether subscriptions of a prefix get all further publications or a
// LagError. That is so if no hub is about to connect, and all connected hubs have confirmed the
// prefix. In a fleet, the hubs must also have reported the current rounds of the carriers.
func (t *subscriptions) isReadyLocked(prefix string) bool {
	layout := t.m.layout.Load()
	for c := range t.conns {
		awaitsRounds := c.announced.watch == watchDue || c.announced.watch == watchSent
		if !c.announced.confirmed(prefix) || awaitsRounds && layout.isFleet {
			return false
		}
	}

	for _, p := range layout.hubs {
		if _, attached := t.conns[p.conn.Load()]; attached {
			continue
		}
		if state := p.Status().State; state == Up || state == Connecting {
			return false
		}
	}
	return true
}

// establishLocked marks the subscriptions of a prefix as established if they are ready.
func (t *subscriptions) establishLocked(prefix string) {
	for _, s := range t.index.byPrefix[prefix] {
		if !s.established && t.isReadyLocked(prefix) {
			s.established = true
		}
	}
}

// establishAllLocked is establishLocked for all prefixes. It makes Ready check again.
func (t *subscriptions) establishAllLocked() {
	for prefix := range t.index.byPrefix {
		t.establishLocked(prefix)
	}
	t.notifyLocked()
}

// reportGapLocked tells the established subscriptions of a prefix that they may have missed
// publications from a carrier.
func (t *subscriptions) reportGapLocked(prefix, carrier string) {
	for _, s := range t.index.byPrefix[prefix] {
		if s.established {
			s.push(delivery{lag: &LagError{Peer: carrier}})
		}
	}
}

// reportEarlyGapLocked is reportGapLocked for the subscriptions that are not established. It skips
// subscriptions that are younger than quiet, the time for which the carrier has carried nothing.
func (t *subscriptions) reportEarlyGapLocked(prefix, carrier string, quiet time.Duration) {
	for _, s := range t.index.byPrefix[prefix] {
		if !s.established && t.m.uptime()-s.began >= quiet {
			s.miss(carrier)
		}
	}
}

// connClosed reports a gap to the subscriptions that relied on the connection, unless this node has
// closed the connection as idle.
func (t *subscriptions) connClosed(c *peerConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.conns[c]; !ok {
		return
	}

	delete(t.conns, c)
	if !c.uses.isRetired() {
		for prefix := range t.index.byPrefix {
			if !c.announced.confirmed(prefix) {
				t.reportEarlyGapLocked(prefix, c.remote.Name, 0)
				continue
			}
			for _, s := range t.index.byPrefix[prefix] {
				s.established = true // the subscription may have received publications already
			}
			t.reportGapLocked(prefix, c.remote.Name)
		}
	}
	t.establishAllLocked()
}

// confirm handles a peer's confirmation of a prefix. It reports a gap if the peer has already
// carried publications, because the subscriptions have missed them. In a fleet, it also reports a
// gap after a hub has reconnected. That hub may have carried publications in an earlier run, or
// reported the rounds of a carrier that has gone since.
func (t *subscriptions) confirm(c *peerConn, h head) {
	t.mu.Lock()
	defer t.mu.Unlock()
	prefix, ok := c.announced.unconfirmed[h.id]
	if !ok {
		return
	}

	delete(c.announced.unconfirmed, h.id)
	if c.announced.refused[prefix] { // the gap ends here
		delete(c.announced.refused, prefix)
		t.reportRefusalLocked(prefix, c)
	} else if h.value == hasCarried || c.resumed && t.m.inFleet() {
		t.reportGapLocked(prefix, c.remote.Name)
		t.reportEarlyGapLocked(prefix, c.remote.Name, quietOf(h))
	}
	t.establishLocked(prefix)
	t.notifyLocked()
}

// takeRounds handles a hub's report about subjectCarrier.
func (t *subscriptions) takeRounds(hub *peerConn, h head) error {
	changes, err := parseChanges(h)
	if err != nil {
		return err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	for carrier, change := range changes {
		if last, known := t.rounds[carrier]; change.removed || known && last == change.priority {
			continue
		}
		if len(t.rounds) >= maxRounds {
			clear(t.rounds)
		}
		t.rounds[carrier] = change.priority
		t.checkCarrierLocked(carrier)
	}

	if h.value == lastPart && hub.announced.watch == watchSent {
		hub.announced.watch = watchAnswered
		t.establishAllLocked()
	}
	return nil
}

// checkCarrierLocked is called when a carrier has begun a new round. It reports a gap to each
// subscription that the carrier has not confirmed.
func (t *subscriptions) checkCarrierLocked(carrier string) {
	var c *peerConn
	if p := t.m.findPeer(carrier); p != nil {
		c = p.conn.Load()
	}

	// Counting a use keeps the connection to a former hub open while its publications are on their
	// way.
	connected := c != nil && c.uses.touch()
	for prefix := range t.index.byPrefix {
		if !connected || !c.announced.confirmed(prefix) {
			t.reportGapLocked(prefix, carrier)
		}
		if !connected { // if the carrier is connected, confirm reports the gap more precisely
			t.reportEarlyGapLocked(prefix, carrier, 0)
		}
	}
}
