package transport

import (
	"fmt"
	"strconv"
)

// priorityChange says that a handler was added or removed.
type priorityChange struct {
	priority int
	removed  bool
}

// priorityChanges are changes of handlers: by subject in kindOffer, and by node in kindProviders.
// On the wire each is a header whose value is the priority in decimal, or empty for a removal.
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

// diffPriorities returns the changes that turn before into after.
func diffPriorities(before, after map[string]int) priorityChanges {
	changes := priorityChanges{}
	for name := range before {
		if _, remains := after[name]; !remains {
			changes[name] = priorityChange{removed: true}
		}
	}
	for name, priority := range after {
		if former, existed := before[name]; !existed || former != priority {
			changes[name] = priorityChange{priority: priority}
		}
	}
	return changes
}

// offerHandlers keeps the hub at the other end informed of this node's handlers, until the
// connection ends. Further calls have no effect.
func (c *peerConn) offerHandlers() {
	if c.offering.Swap(true) {
		return
	}

	c.m.spawn(func() {
		var offered map[string]int
		for {
			list, changed := c.m.services.list()
			if changes := diffPriorities(offered, list.Priorities); len(changes) > 0 {
				for _, part := range changes.headers() {
					if c.sendWaiting(c.m.closing, packet{kind: kindOffer, header: part}) != nil {
						return
					}
				}
			}
			offered = list.Priorities

			select {
			case <-changed:
			case <-c.closed:
				return
			}
		}
	})
}
