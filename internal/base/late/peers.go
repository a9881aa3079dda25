package late

import (
	"maps"
	"time"
)

// A report stays valid for reportLife, plus reportHops scheduling delays of its sender or of this
// node.
const (
	reportLife = 3 * time.Second
	reportHops = RoundTrip
)

// Report contains the scheduling delays that a node sends to other nodes. The zero value means that
// the sender knows of no delay.
type Report struct {
	// Own is the sender's delay.
	Own time.Duration
	// Voters is the highest Own of a voter that leads or that an election may need, and All is the
	// highest Own of any node. Only voters set them.
	Voters, All time.Duration
}

type report struct {
	Report
	at time.Time
}

// Note records the latest report of the node with this name.
func (m *Meter) Note(name string, r Report) {
	if m == nil {
		return
	}
	limit := func(d time.Duration) time.Duration { return min(max(d, 0), Max) }

	m.mu.Lock()
	defer m.mu.Unlock()
	if r == (Report{}) {
		delete(m.peers, name)
	} else {
		m.peers[name] = report{Report{limit(r.Own), limit(r.Voters), limit(r.All)}, time.Now()}
	}
}

// Of returns the delay that a node has reported, 0 if it is punctual or has fallen silent. Voters
// hear from all nodes, and other nodes only from voters.
func (m *Meter) Of(name string) time.Duration {
	if m == nil {
		return 0
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	if r, ok := m.peers[name]; ok && !m.isOutdated(r) {
		return r.Own
	}
	return 0
}

// Reported returns the highest value of each field in the reports of other nodes.
func (m *Meter) Reported() (highest Report) {
	if m == nil {
		return highest
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.peers, func(_ string, r report) bool { return m.isOutdated(r) })
	for _, r := range m.peers {
		highest = Report{max(highest.Own, r.Own), max(highest.Voters, r.Voters), max(highest.All, r.All)}
	}
	return highest
}

// Cluster returns the highest delay of any node, and at least Peak.
func (m *Meter) Cluster() time.Duration {
	r := m.Reported()
	return max(m.Peak(), r.Own, r.All)
}

func (m *Meter) isOutdated(r report) bool {
	return time.Since(r.at) > reportLife+reportHops*max(r.Own, m.Peak())
}
