package transport

import (
	"fmt"
	"maps"
	"strconv"
	"time"
)

// priorityChange says that a handler was added or removed.
type priorityChange struct {
	priority int
	removed  bool
}

// priorityChanges are changes of handlers: by subject in kindOffer, and by node in kindProviders. On
// the wire each change is a header whose value is the priority in decimal, or empty for a removal.
type priorityChanges map[string]priorityChange

// headers encodes the changes as at least one header, each of which fits into a packet.
func (changes priorityChanges) headers() []Header {
	const most = MaxHead / 2

	parts, size := []Header{{}}, 0
	for name, change := range changes {
		if size > most {
			parts, size = append(parts, Header{}), 0
		}

		value := ""
		if !change.removed {
			value = strconv.Itoa(change.priority)
		}
		parts[len(parts)-1][name] = value
		size += 4 + len(name) + len(value)
	}
	return parts
}

// parseChanges returns the changes in the headers of a packet.
func parseChanges(h head) (priorityChanges, error) {
	changes := priorityChanges{}
	for name, value := range h.header() {
		priority, err := strconv.Atoi(value)
		if value != "" && err != nil || checkSubject(name, false) != nil {
			return nil, fmt.Errorf("%w: the priority %.20q of %.40q", errMalformed, value, name)
		}
		changes[name] = priorityChange{priority: priority, removed: value == ""}
	}
	return changes, nil
}

func (changes priorityChanges) hasRemoval() bool {
	for _, change := range changes {
		if change.removed {
			return true
		}
	}
	return false
}

// offerHandlers keeps the hub at the other end informed of this node's handlers and of its round as
// a carrier, until the connection ends. Further calls have no effect.
func (c *peerConn) offerHandlers() {
	if !c.offering.Swap(true) {
		c.m.spawn(c.keepOffering)
	}
}

// keepOffering sends all offers, and then their changes. If the hub may have refused some offers,
// and removals have made room since, keepOffering sends all offers again.
func (c *peerConn) keepOffering() {
	list := c.m.services.list(0)
	offered := list.Priorities
	round, roundChanged := c.m.carrier.offer()
	all := func() priorityChanges {
		changes := handlerList{Priorities: offered}.diff(nil)
		maps.Copy(changes, round)
		return changes
	}

	var refused, removed bool // whether that has happened since all offers were last sent
	var retry <-chan time.Time
	for changes := all(); c.sendOffers(changes) == nil; {
		if refused && removed && retry == nil {
			retry = time.After(sweepInterval)
		}

		select {
		case <-c.m.services.changedSince(list.Revision):
			list = c.m.services.list(list.Revision)
			changes = list.diff(offered)
			// A hub that sends no kindRefused is assumed to have the same limit as this node.
			refused = refused || len(offered)+len(changes) >= c.m.config.Limits.Prefixes
			removed = removed || changes.hasRemoval()
			offered = list.applyTo(offered)
		case <-roundChanged:
			round, roundChanged = c.m.carrier.offer()
			changes = round
		case <-c.offerRefused:
			changes, refused = nil, true
		case <-retry:
			changes, refused, removed, retry = all(), false, false, nil
		case <-c.closed:
			return
		}
	}
}

// sendOffers sends changes to a hub. It waits while the connection's queue is full.
func (c *peerConn) sendOffers(changes priorityChanges) error {
	if len(changes) == 0 {
		return nil
	}

	for _, part := range changes.headers() {
		if err := c.sendWaiting(c.m.closing, packet{kind: kindOffer, header: part}); err != nil {
			return err
		}
	}
	return nil
}
