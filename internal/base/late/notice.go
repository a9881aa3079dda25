package late

import (
	"maps"
	"time"
)

// A notice is a delay that a node states in its handshakes and gossip. It arrives sooner than a
// Report, and also outside a cluster, but it may stem from a single pause. So notices only extend
// time-outs.

const (
	// minNotice is the least delay that matters to a time-out.
	minNotice = 100 * time.Millisecond
	// maxUnconfirmed limits a notice that is based on a single probe.
	maxUnconfirmed = time.Second
)

// Notice returns the delay that this node should state, 0 for none.
func (m *Meter) Notice() time.Duration {
	if d := max(m.Delay(), min(m.Peak(), maxUnconfirmed)); d >= minNotice {
		return d
	}
	return 0
}

// TakeNotice records the latest notice of the node with this name.
func (m *Meter) TakeNotice(name string, delay time.Duration) {
	if m == nil {
		return
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	if delay <= 0 {
		delete(m.notices, name)
	} else {
		m.notices[name] = report{Report{Own: min(delay, Max)}, time.Now()}
	}
}

// Between returns by how much this node and another one together may delay a round trip.
func (m *Meter) Between(name string) time.Duration { return m.Peak() + m.stated(name) }

// stated returns the delay in the report or notice of a node.
func (m *Meter) stated(name string) time.Duration {
	if m == nil {
		return 0
	}
	other := m.Of(name)

	m.mu.Lock()
	defer m.mu.Unlock()
	if r, ok := m.notices[name]; ok && !m.isOutdated(r) {
		other = max(other, r.Own)
	}
	return other
}

func (m *Meter) highestNotice() (highest time.Duration) {
	if m == nil {
		return 0
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.notices, func(_ string, r report) bool { return m.isOutdated(r) })
	for _, r := range m.notices {
		highest = max(highest, r.Own)
	}
	return highest
}
