package systemd

import (
	"context"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/kithtype"
)

const (
	// longWait is how long kith.Start waits for other machines before the process counts as ready.
	// If they run already, the wait ends sooner, and the process is ready after its set-up.
	longWait = 3 * time.Second
	// probeTimeout limits one readiness probe.
	probeTimeout = 5 * time.Second
)

// startKind says what a start must achieve to be ready.
type startKind int

const (
	plainStart   startKind = iota // the set-up
	heldStart                     // also /readyz
	unknownStart                  // the previous run has left no record, so the peers decide
)

// awaitReady blocks until the process is ready, and returns false if the stop begins first.
func (s *Service) awaitReady() bool {
	kind := s.current().start
	longWait := s.longWait.C
	if kind == heldStart {
		longWait = nil
	}

	select {
	case <-s.attached:
	case <-longWait:
		s.update(func(now *state) { now.start = plainStart })
		return true
	case <-s.running.Done():
		return false
	}
	node := s.current().node

	if kind == unknownStart {
		if kind = plainStart; majorityRuns(s.running, node) {
			kind = heldStart
		}
		if s.running.Err() != nil {
			return false
		}
		s.update(func(now *state) { now.start = kind })
	}

	select {
	case <-s.setUp:
	case <-s.running.Done():
		return false
	}

	backoff := retry.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	for kind == heldStart && !mayRollOn(s.running, node) {
		if !backoff.Sleep(s.running) {
			return false
		}
	}
	return true
}

// mayRollOn reports whether the next machine may be restarted. Its probe does not count as that of
// a load balancer, which would make the stop linger.
func mayRollOn(ctx context.Context, node Node) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return node.Duties().CheckReady(ctx) == nil
}

// majorityRuns reports whether the node has peers, and is a majority together with those that run,
// whether or not they accept it. Observers do not count.
func majorityRuns(ctx context.Context, node Node) bool {
	peers := slices.DeleteFunc(node.Checkup(ctx).Peers, func(p kithtype.PeerCheckup) bool { return p.Observer })
	running := 0
	for _, p := range peers {
		if health.Answers(p.Control) || p.Control.Failure == "key" {
			running++
		}
	}
	return running > 0 && 2*(running+1) > len(peers)+1
}
