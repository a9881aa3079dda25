package ratelimit

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/mutation"
)

const (
	// timeout limits one call to the cluster. It is long enough for an election.
	timeout = 5 * time.Second
	// If no call has tried the cluster for grace, the outage may have ended meanwhile. Calls then
	// wait up to grace for the next probe. Otherwise the first burst after an outage would fail,
	// however long ago the outage ended.
	grace = 250 * time.Millisecond
)

var errTimeout = fmt.Errorf("the cluster has not answered in %v: %w", timeout, context.DeadlineExceeded)

// gate limits the time of calls to the cluster. During an outage, it lets only one call pass at a
// time. That call is the probe. The zero gate is open.
type gate struct {
	outage atomic.Pointer[error] // the cause; nil while the cluster answers

	mu        sync.Mutex
	probe     chan struct{} // closed when the probe ends; nil if none runs
	idleSince time.Time     // when the last try ended
	graceEnd  time.Time
}

// pass runs call with the time-out, or returns the cause of the outage.
func (g *gate) pass(ctx context.Context, call func(context.Context) error) error {
	isProbe, err := g.enter(ctx)
	if err != nil {
		return outcome.Exactly("", "", err, outcome.NotDone)
	}
	defer func() {
		if isProbe && !(mutation.Bug(mutation.RateLimitKeepsProbe) && ctx.Err() != nil) {
			g.endProbe()
		}
	}()

	limited, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()
	err = call(limited)

	switch {
	case err != nil && context.Cause(limited) == errTimeout:
		g.close(err)
	case err != nil && ctx.Err() != nil: // the caller has given up, which says nothing about the cluster
	case g.outage.Load() != nil:
		g.outage.Store(nil)
	}
	return err
}

// enter returns an error unless the gate is open, or the caller has become the probe.
func (g *gate) enter(ctx context.Context) (isProbe bool, _ error) {
	for {
		cause := g.outage.Load()
		if cause == nil {
			return false, nil
		}

		running, wait := g.beginProbe()
		switch {
		case running == nil:
			return true, nil
		case wait <= 0:
			return false, *cause
		}

		select {
		case <-running:
		case <-time.After(wait):
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
}

// beginProbe makes the caller the probe, unless a probe is running. In that case it returns that
// probe's channel, and how long to wait for it.
func (g *gate) beginProbe() (running <-chan struct{}, wait time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.probe != nil {
		return g.probe, time.Until(g.graceEnd)
	}

	g.probe = make(chan struct{})
	if time.Since(g.idleSince) > grace {
		g.graceEnd = time.Now().Add(grace)
	}
	return nil, 0
}

func (g *gate) endProbe() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.probe)
	g.probe, g.idleSince = nil, time.Now()
}

// close begins or continues an outage.
func (g *gate) close(cause error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.idleSince = time.Now()
	g.outage.Store(&cause)
}
