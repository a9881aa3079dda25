package transport

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/outcome"
)

const (
	// searchTime is how long a call waits for handlers that this node may not know yet.
	searchTime = time.Second
	// offerTime is how long a connected node may take to learn of a new handler.
	offerTime = 100 * time.Millisecond
	// nextDialAfter is how long a call waits for a connection before it dials another node.
	nextDialAfter = 50 * time.Millisecond
	// enoughConnections is the number of connected candidates at which a caller opens no further
	// connections, unless all of them are busy.
	enoughConnections = 8
)

// search finds the nodes that one Call asks, one after the other. It has two sources of candidates:
// the peers themselves in a full mesh, and the hubs in a fleet.
type search struct {
	m       *Messenger
	subject string
	options callOptions
	begun   time.Duration // uptime at which the call began
	asked   []string
}

// findings describe what a source of candidates knows about a subject at one moment.
type findings struct {
	early    bool // the source cannot answer yet
	awaited  bool // the report of a connected node is on its way
	complete bool // no further candidate is to be expected
	joining  bool // a node that reports handlers is about to connect
}

// searchState holds the facts from which step decides what a search does next.
type searchState struct {
	findings
	hasCandidates bool
	isRetry       bool // a node was asked already
	failFast      bool
	waited        time.Duration // see search.waited
}

// searchStep is what a search does next.
type searchStep uint8

const (
	stepWait searchStep = iota
	stepAsk
	stepGiveUp
)

// step decides whether a call asks a candidate, waits for one, or fails.
func (s searchState) step() searchStep {
	overdue := s.waited > searchTime

	switch {
	case s.hasCandidates && (!s.early || s.isRetry || overdue):
		return stepAsk
	case s.hasCandidates: // a better candidate may be reported
		return stepWait
	case s.isRetry && s.awaited && s.waited <= offerTime: // the first attempt was refused before the other nodes had reported
		return stepWait
	case s.isRetry, s.complete, overdue && !s.joining:
		return stepGiveUp
	case s.failFast && !s.early && (!s.awaited || s.waited > offerTime):
		return stepGiveUp
	}
	return stepWait
}

// next returns the best node that was not asked yet. It waits for reports and for a connection.
func (s *search) next(ctx context.Context) (string, error) {
	var wait retryDelay
	var space [8]candidate // avoids an allocation for few candidates
	for {
		if s.m.isShut() {
			return "", ErrClosed
		}
		if ctx.Err() != nil {
			return "", canceled(ctx, outcome.NotDone)
		}

		all, found := s.appendCandidates(space[:0], s.m.services.find([]byte(s.subject)))
		state := searchState{
			findings:      found,
			hasCandidates: len(all) > 0,
			isRetry:       len(s.asked) > 0,
			failFast:      s.options.failFast,
			waited:        s.waited(),
		}

		switch state.step() {
		case stepAsk:
			if peer := s.connectToBest(ctx, all); peer != "" {
				return peer, nil
			}
		case stepGiveUp:
			return "", notDone(ErrNoHandler, "no node handles it")
		case stepWait:
			select {
			case <-wait.next():
			case <-ctx.Done():
			}
		}
	}
}

// waited returns the time since the call began, minus the delay that busy nodes may have caused.
func (s *search) waited() time.Duration {
	waited := s.m.uptime() - s.begun
	if waited <= offerTime { // no rule applies yet
		return waited
	}
	return waited - s.m.late.Allow(0, late.RoundTrip)
}

// appendCandidates appends the nodes that handle the subject, were not asked and are not down. The
// argument own is this node's service of the subject, or nil.
func (s *search) appendCandidates(all []candidate, own *service) ([]candidate, findings) {
	m := s.m
	if own != nil && own.handler != nil && !s.hasAsked(m.self.Name) {
		all = append(all, candidate{name: m.self.Name, priority: own.priority, load: ownLoad, state: Up})
	}

	layout := m.layout.Load()
	if layout.isFleet {
		return s.appendFromHubs(all)
	}
	return s.appendFromMesh(all, layout.hubs) // in a full mesh, all listed peers are hubs
}

func (s *search) hasAsked(peer string) bool { return slices.Contains(s.asked, peer) }

// connectToBest returns the best candidate that is connected, among the candidates with the lowest
// priority. If none is connected, it dials one, waits a moment and returns "". So a node that does
// not answer delays no call for long, as long as there is another candidate.
func (s *search) connectToBest(ctx context.Context, all []candidate) string {
	if s.m.config.Avoid != nil {
		all = notAvoided(all, s.m.config.Avoid)
	}
	all = withLowestPriority(all)
	if s.options.nearest && s.m.config.RTT != nil {
		all = nearestOf(all, s.m.config.RTT)
	}

	slices.SortFunc(all, func(a, b candidate) int { return cmp.Compare(a.state, b.state) })
	connecting, connected, idle := withState(all, Connecting), withState(all, Up), withState(all, Idle)

	if len(connected) > 0 {
		best := leastLoaded(connected)
		needsMore := best.load > 0 || best.load == 0 && len(connected)+len(connecting) < enoughConnections
		if needsMore && len(idle) > 0 && len(connecting) < enoughConnections {
			s.m.Peer(leastLoaded(idle).name).want() // for later calls
		}
		return best.name
	}

	unconnected := idle
	if len(idle) == 0 {
		unconnected = connecting
	}
	ctx, cancel := context.WithTimeout(ctx, nextDialAfter)
	defer cancel()
	p := s.m.Peer(leastLoaded(unconnected).name)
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
