package transport

import (
	"errors"
	"maps"
	"slices"
	"time"
)

// A node refuses the prefixes, offers and watches of a connection beyond Limits.Prefixes, and does
// not remember them. The sender retries: see retryPrefixes, keepOffering and directory.sweep.

const (
	// prefixRetryDelay is the pause before unconfirmed prefixes are announced again.
	prefixRetryDelay = time.Second
	// warnInterval is the shortest time between two warnings about one connection.
	warnInterval = time.Minute
)

var errPrefixLimit = errors.New("kith: Limits.Prefixes is reached")

// limitedItems returns the word that warnings use for the items that packets of this kind add.
func limitedItems(k kind) string {
	switch k {
	case kindSubscribe, kindPlainSubscribe:
		return "subscriptions"
	case kindOffer:
		return "handlers"
	}
	return "called subjects"
}

// warn logs a warning about the connection, unless it has logged a warning within warnInterval.
func (c *peerConn) warn(message string, attributes ...any) {
	now, next := c.m.uptime(), c.nextWarning.Load()
	if int64(now) >= next && c.nextWarning.CompareAndSwap(next, int64(now+warnInterval)) {
		c.m.log.With("peer", c.remote.Name).Warn(message, attributes...)
	}
}

// reportLimit reports that this node has refused a packet with errPrefixLimit.
func (c *peerConn) reportLimit(h head) {
	c.warn("a connection exceeds Limits.Prefixes", "refused", limitedItems(h.kind), "limit", c.m.config.Limits.Prefixes)
	if isSubscribe := h.kind == kindSubscribe || h.kind == kindPlainSubscribe; !isSubscribe || c.takesRelayed.Load() { // clients do not understand kindRefused
		c.sendFromReceiver(packet{kind: kindRefused, id: h.id, value: uint32(h.kind)})
	}
}

// takeRefusal handles a kindRefused packet.
func (c *peerConn) takeRefusal(h head) {
	c.warn("this node exceeds a peer's Limits.Prefixes", "refused", limitedItems(kind(h.value)))

	switch kind(h.value) {
	case kindSubscribe:
		c.m.subs.takeRefusal(c, h.id)
	case kindOffer:
		select {
		case c.offerRefused <- struct{}{}:
		default:
		}
	}
}

// takeRefusal tells the subscriptions of a prefix that a peer has refused the prefix. It reports
// only the first refusal.
func (t *subscriptions) takeRefusal(c *peerConn, id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if prefix, ok := c.announced.unconfirmed[id]; ok && !c.announced.refused[prefix] {
		c.announced.refused[prefix] = true
		t.reportRefusalLocked(prefix, c)
	}
}

// reportRefusalLocked is reportGapLocked for all subscriptions of a prefix, established or not.
func (t *subscriptions) reportRefusalLocked(prefix string, c *peerConn) {
	for _, s := range t.index.byPrefix[prefix] {
		s.push(delivery{lag: &LagError{Peer: c.remote.Name}})
	}
}

// refusers returns the sorted names of the nodes that have no room for a prefix.
func (t *subscriptions) refusers(prefix string) []string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.refusersLocked(prefix)
}

func (t *subscriptions) refusersLocked(prefix string) (names []string) {
	for c := range t.conns {
		if c.announced.refused[prefix] {
			names = append(names, c.remote.Name)
		}
	}
	slices.Sort(names)
	return names
}

// madeRoomLocked is called after this node has withdrawn a prefix, which makes room at the peer. It
// schedules a retry of the prefixes that the peer has not confirmed so far.
func (t *subscriptions) madeRoomLocked(c *peerConn) {
	a := &c.announced
	if len(a.unconfirmed) == 0 {
		return
	}

	a.retryUpTo = t.m.lastID.Load()
	if !a.retrying {
		upTo := a.retryUpTo
		a.retrying = t.m.spawn(func() {
			for again := true; again && t.m.sleep(prefixRetryDelay); {
				upTo, again = t.retryPrefixes(c, upTo)
			}
		})
	}
}

// retryPrefixes announces the unconfirmed prefixes up to an ID again, the oldest first. It returns
// the ID for the next retry, and whether another retry is needed.
func (t *subscriptions) retryPrefixes(c *peerConn, upTo uint64) (next uint64, again bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	a := &c.announced
	for _, id := range slices.Sorted(maps.Keys(a.unconfirmed)) {
		if id <= upTo {
			a.markDirty(a.unconfirmed[id])
		}
	}
	t.sendLocked(c)

	a.retrying = a.retryUpTo > upTo
	return a.retryUpTo, a.retrying
}
