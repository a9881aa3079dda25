package transport

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/outcome"
)

const (
	// offerTime is how long a lookup waits for an offer that may be on its way to the hubs.
	offerTime = 100 * time.Millisecond
	// settleTime is how long after a peer was added its handlers may still be unknown.
	settleTime = 5 * time.Second
	// nextDialAfter is how long a call waits for a connection before it dials another candidate, too.
	nextDialAfter = 50 * time.Millisecond
	// enoughConnections is the number of connected candidates at which a caller opens no further
	// connections, unless all of them are busy.
	enoughConnections = 8
)

// fleetCall is a Call in a fleet, where most candidates have no connection.
type fleetCall struct {
	m       *Messenger
	subject string
	options callOptions
	begun   time.Duration // uptime
	asked   []string
}

// callInFleet is callAny for a fleet.
func (m *Messenger) callInFleet(ctx context.Context, request Message, o callOptions) (Message, error) {
	call := fleetCall{m: m, subject: request.Subject, options: o, begun: m.uptime()}
	var result callResult
	for {
		peer, err := call.next(ctx)
		if err != nil && len(call.asked) == 0 {
			return Message{}, err
		}
		if err != nil {
			return result.reply, result.err
		}

		reply, err := m.request(ctx, peer, request, true)
		result.add(reply, err)
		if !o.mayRepeat(err) || ctx.Err() != nil {
			return result.reply, result.err
		}
		call.asked = append(call.asked, peer)
	}
}

// next returns the best node that was not asked yet. It waits for the hubs' reports and for a
// connection.
func (f *fleetCall) next(ctx context.Context) (string, error) {
	var wait retryDelay
	for {
		l, known := f.m.directory.find(f.subject)
		waited := f.m.uptime() - f.begun
		overdue := waited > unknownHandlers
		isKnown := known.answered > 0 || known.awaited == 0 && !f.m.isJoining()
		all, complete := f.candidates(known)

		switch {
		case f.m.isShut():
			return "", ErrClosed
		case ctx.Err() != nil:
			return "", canceled(ctx, outcome.NotDone)
		case len(all) > 0 && (isKnown || overdue):
			if peer := f.connectToBest(ctx, all); peer != "" {
				return peer, nil
			}
			continue
		case len(f.asked) > 0,
			f.options.failFast && (isKnown && (known.awaited == 0 || waited > offerTime) || overdue),
			complete && f.isSettled(l, known),
			overdue && !f.m.isJoining():
			return "", notDone(ErrNoHandler, "no node handles it")
		}

		select {
		case <-wait.next():
		case <-ctx.Done():
		}
	}
}

// isSettled reports whether the hubs would have reported a handler by now.
func (f *fleetCall) isSettled(l *lookup, known *providers) bool {
	now := f.m.uptime()
	return known.answered > 0 && known.awaited == 0 && now-l.begun >= offerTime && now-f.m.layout.Load().grew >= settleTime
}

// candidates returns the nodes that handle the subject, were not asked and are not down. complete
// is false if it has left out one that may soon be available.
func (f *fleetCall) candidates(known *providers) (all []candidate, complete bool) {
	m := f.m
	all, complete = make([]candidate, 0, len(known.nodes)+1), true
	if s := m.services.find([]byte(f.subject)); s != nil && s.handler != nil && !slices.Contains(f.asked, m.self.Name) {
		all = append(all, candidate{name: m.self.Name, priority: s.priority, load: ownLoad, state: Up})
	}

	for _, node := range known.nodes {
		if node.name == m.self.Name || slices.Contains(f.asked, node.name) {
			continue
		}

		c := candidate{name: node.name, priority: node.priority}
		if p := m.findPeer(node.name); p != nil {
			c.state, c.load = p.availability()
		}
		if c.state == Unknown || c.state == Down {
			complete = false
		} else {
			all = append(all, c)
		}
	}
	return all, complete
}

// availability returns the state of a peer, and the number of requests that wait for its replies.
func (p *Peer) availability() (state State, load int) {
	if c := p.conn.Load(); c != nil {
		return Up, c.pending.len()
	}
	return p.Status().State, 0
}

// connectToBest returns the best candidate that is connected, among those of the lowest priority.
// If there is none, it dials one, waits a moment and returns "". So a node that does not answer
// delays no call for long, as long as there is another one.
func (f *fleetCall) connectToBest(ctx context.Context, all []candidate) string {
	all = withLowestPriority(all)
	if f.options.nearest && f.m.config.RTT != nil {
		all = nearestOf(all, f.m.config.RTT)
	}

	slices.SortFunc(all, func(a, b candidate) int { return cmp.Compare(a.state, b.state) })
	connecting, connected, idle := withState(all, Connecting), withState(all, Up), withState(all, Idle)

	if len(connected) > 0 {
		best := leastLoaded(connected)
		needsMore := best.load > 0 || best.load == 0 && len(connected)+len(connecting) < enoughConnections
		if needsMore && len(idle) > 0 && len(connecting) < enoughConnections {
			f.m.Peer(leastLoaded(idle).name).want() // for later calls
		}
		return best.name
	}

	unconnected := idle
	if len(idle) == 0 {
		unconnected = connecting
	}
	ctx, cancel := context.WithTimeout(ctx, nextDialAfter)
	defer cancel()
	p := f.m.Peer(leastLoaded(unconnected).name)
	if _, err := p.connected(ctx, true); err != nil && p.Status().State == Connecting {
		<-ctx.Done() // connected does not wait if the fleet has become a small cluster
	}
	return ""
}

// withState returns the candidates with a state, from a list that is sorted by state.
func withState(sorted []candidate, state State) []candidate {
	compare := func(c candidate, s State) int { return cmp.Compare(c.state, s) }
	begin, _ := slices.BinarySearchFunc(sorted, state, compare)
	end, _ := slices.BinarySearchFunc(sorted, state+1, compare)
	return sorted[begin:end]
}
