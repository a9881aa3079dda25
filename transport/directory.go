package transport

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// directory knows which nodes of a fleet handle the subjects that this node calls. It watches a
// subject at all hubs, from the first call until the subject has not been called for a while.
type directory struct {
	m *Messenger

	mu        sync.RWMutex
	hubs      map[*peerConn]struct{} // dialed and open
	opened    time.Duration          // uptime at which the latest hub was added
	bySubject map[string]*lookup
	byID      map[uint64]*lookup
	sweeping  bool
}

// lookup holds the hubs' reports about one subject.
type lookup struct {
	id      uint64
	subject string
	begun   time.Duration // uptime at which the lookup began

	used   atomic.Bool               // a call has used the lookup since the last sweep
	merged atomic.Pointer[providers] // nil after a change

	// Guarded by directory.mu.
	reports    map[*peerConn]*hubReport
	last       map[string]int // handlers that only lost hubs have reported; kept until other hubs catch up
	lastSweeps int            // sweeps for which last was kept after another hub had reported
	idleSweeps int
}

// hubReport is what one hub has reported about a subject.
type hubReport struct {
	priorities map[string]int // by node
	complete   bool           // the hub's first report has arrived completely
	regular    bool           // the hub is not a stand-in
}

// providers are the nodes that handle a subject according to any hub.
type providers struct {
	nodes    []provider
	answered int  // hubs whose reports are complete
	awaited  int  // connected hubs whose reports are incomplete
	reliable bool // a regular hub has answered; a stand-in may know only some nodes
}

// provider is a node that handles a subject.
type provider struct {
	name     string
	priority int
}

func (d *directory) init(m *Messenger) {
	d.m = m
	d.hubs = map[*peerConn]struct{}{}
	d.bySubject, d.byID = map[string]*lookup{}, map[uint64]*lookup{}
}

// find returns the lookup of a subject and its current result. It begins the lookup if necessary.
func (d *directory) find(subject string) (*lookup, *providers) {
	d.mu.RLock()
	l := d.bySubject[subject]
	if l != nil && !l.used.Load() {
		l.used.Store(true)
	}
	d.mu.RUnlock()
	if l == nil {
		l = d.begin(subject)
	}

	if merged := l.merged.Load(); merged != nil {
		return l, merged
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return l, l.mergeLocked()
}

// begin watches a subject at all hubs, unless another call has just done so.
func (d *directory) begin(subject string) *lookup {
	d.mu.Lock()
	if l := d.bySubject[subject]; l != nil {
		d.mu.Unlock()
		return l
	}

	l := &lookup{id: d.m.lastID.Add(1), subject: subject, begun: d.m.uptime(), reports: map[*peerConn]*hubReport{}}
	l.used.Store(true)
	d.bySubject[subject], d.byID[l.id] = l, l
	if !d.sweeping {
		d.sweeping = d.m.spawn(func() { d.m.repeat(d.sweep) })
	}

	var hubs []*peerConn
	for c := range d.hubs {
		if d.isHub(c) {
			l.reports[c] = &hubReport{priorities: map[string]int{}, regular: d.isRegular(c)}
			hubs = append(hubs, c)
		}
	}
	d.mu.Unlock()

	for _, c := range hubs {
		c.sendFromReceiver(l.watchPacket())
	}
	return l
}

// isHub reports whether the other end of c is a hub now. A former hub is not asked, because the
// other nodes stop offering their handlers to it.
func (d *directory) isHub(c *peerConn) bool {
	if c == d.m.loopback {
		return d.m.layout.Load().isHub
	}
	return !c.peer.onDemand.Load()
}

// isRegular reports whether the other end of c is a regular hub now.
func (d *directory) isRegular(c *peerConn) bool {
	layout := d.m.layout.Load()
	if c == d.m.loopback {
		return layout.isRegularHub
	}
	return slices.Contains(layout.regular, c.peer)
}

func (l *lookup) watchPacket() packet { return packet{kind: kindWatch, id: l.id, subject: l.subject} }

// mergeLocked returns the union of the reports.
func (l *lookup) mergeLocked() *providers {
	if merged := l.merged.Load(); merged != nil {
		return merged
	}

	merged, priorities := new(providers), map[string]int{}
	maps.Copy(priorities, l.last)
	for _, report := range l.reports {
		maps.Copy(priorities, report.priorities)
		if report.complete {
			merged.answered++
			merged.reliable = merged.reliable || report.regular
		} else {
			merged.awaited++
		}
	}

	for name, priority := range priorities {
		merged.nodes = append(merged.nodes, provider{name, priority})
	}
	l.merged.Store(merged)
	return merged
}

// hubOpened sends a hub a watch for each subject that this node does not watch there yet.
func (d *directory) hubOpened(c *peerConn) {
	var watches []packet
	d.mu.Lock()
	if !c.isClosed() { // hubClosed runs only after c is marked as closed
		if _, known := d.hubs[c]; !known {
			d.hubs[c], d.opened = struct{}{}, d.m.uptime()
		}

		regular := d.isRegular(c)
		for _, l := range d.byID {
			switch report := l.reports[c]; {
			case report == nil:
				l.reports[c] = &hubReport{priorities: map[string]int{}, regular: regular}
				watches = append(watches, l.watchPacket())
			case report.regular != regular:
				report.regular = regular
			default:
				continue
			}
			l.merged.Store(nil)
		}
	}
	d.mu.Unlock()

	for _, p := range watches {
		c.sendFromReceiver(p)
	}
}

// lastHubOpened returns the uptime at which the latest connection to a hub was added.
func (d *directory) lastHubOpened() time.Duration {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.opened
}

// hubClosed drops the reports of a hub.
func (d *directory) hubClosed(c *peerConn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, ok := d.hubs[c]; !ok {
		return
	}

	delete(d.hubs, c)
	for _, l := range d.byID {
		report := l.reports[c]
		delete(l.reports, c)
		if report != nil {
			l.keepLocked(report)
		}
		l.merged.Store(nil)
	}
}

// keepLocked keeps the handlers that only a lost hub has reported. Calls can still reach these
// handlers, because calls do not pass through a hub. The other hubs may not know the handlers,
// because those hubs are new, or are stand-ins that the handlers' nodes do not use.
func (l *lookup) keepLocked(lost *hubReport) {
	for _, report := range l.reports {
		for node := range report.priorities {
			delete(lost.priorities, node)
		}
	}

	if len(lost.priorities) > 0 {
		if l.last == nil {
			l.last = map[string]int{}
		}
		maps.Copy(l.last, lost.priorities)
		l.lastSweeps = 0
	}
}

// isAnsweredLocked reports whether some hub's report is complete.
func (l *lookup) isAnsweredLocked() bool {
	for _, report := range l.reports {
		if report.complete {
			return true
		}
	}
	return false
}

// update handles a kindProviders packet.
func (d *directory) update(c *peerConn, h head) error {
	changes, err := parseChanges(h)
	if err != nil {
		return err
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	l := d.byID[h.id]
	if l == nil || l.reports[c] == nil { // the lookup has ended
		return nil
	}

	report := l.reports[c]
	for node, change := range changes {
		if change.removed {
			delete(report.priorities, node)
		} else {
			report.priorities[node] = change.priority
		}
	}
	report.complete = report.complete || h.value == lastPart
	l.merged.Store(nil)
	return nil
}

// sweep ends the lookups that no call has needed for a while. Then it repeats the watches that
// a hub may have refused.
func (d *directory) sweep() (again bool) {
	var ended []*lookup
	d.mu.Lock()
	for _, l := range d.byID {
		if l.sweepLocked() {
			delete(d.byID, l.id)
			delete(d.bySubject, l.subject)
			ended = append(ended, l)
		}
	}
	again = len(d.byID) > 0
	if d.sweeping = again; !again { // maps do not shrink
		d.bySubject, d.byID = map[string]*lookup{}, map[uint64]*lookup{}
	}
	d.mu.Unlock()

	for _, l := range ended { // nothing changes their reports any more
		for c := range l.reports {
			c.sendFromReceiver(packet{kind: kindUnwatch, id: l.id})
		}
	}
	for c, watches := range d.unanswered() {
		for _, p := range watches {
			c.sendFromReceiver(p)
		}
	}
	return again
}

// unanswered returns the watches that each hub has not answered for a sweepInterval.
func (d *directory) unanswered() map[*peerConn][]packet {
	d.mu.RLock()
	defer d.mu.RUnlock()

	watches := map[*peerConn][]packet{}
	for _, l := range d.byID {
		for c, report := range l.reports {
			if !report.complete && d.m.uptime()-max(l.begun, d.opened) >= sweepInterval {
				watches[c] = append(watches[c], l.watchPacket())
			}
		}
	}
	return watches
}

// sweepLocked counts one sweep, and reports whether the lookup is idle.
func (l *lookup) sweepLocked() (idle bool) {
	// Keep l.last for one more sweep after a hub has answered. If that hub is new, some nodes may not
	// have offered their handlers to it yet.
	if l.last != nil && l.isAnsweredLocked() {
		if l.lastSweeps++; l.lastSweeps > 1 {
			l.last = nil
			l.merged.Store(nil)
		}
	}

	if l.idleSweeps++; l.used.Swap(false) {
		l.idleSweeps = 0
	}
	return l.idleSweeps >= idleSweeps
}
