package proposal

import (
	"fmt"
	"math"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// RegistrationDue reports whether the node must send its registration now, with this incarnation.
// The registration is due once per second until it succeeds.
func (p *Pending) RegistrationDue(tick uint64) (incarnation uint64, due bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.proposer != 0 || p.registering != 0 && tick < p.registering+minRetryTicks {
		return 0, false
	}

	p.registering = max(tick, 1)
	return p.incarnation, true
}

// RetryRegistration makes a registration that has no result due at once.
func (p *Pending) RetryRegistration() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.registering = 0
}

// Proposer returns the ID under which the node is registered, 0 if it is not. It takes no lock, so
// only the Raft loop, which changes the registration, may call it.
func (p *Pending) Proposer() uint64 { return p.proposer }

// IsRegistered reports whether the node is registered as a proposer.
func (p *Pending) IsRegistered() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.proposer != 0
}

// SetRegistration processes the result of a registration.
func (p *Pending) SetRegistration(r *statepb.Registration, result *statepb.Result) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.GetIncarnation() != p.incarnation || p.proposer != 0 {
		return
	}
	switch result.GetCode() {
	case statepb.Result_OK:
		p.proposer = result.GetRevision()
	case statepb.Result_STALE: // the clock of this host was set back since the last start
		p.incarnation = result.GetRevision() + 1
	}
}

// Unregister is called if the state machine does not know this node's registration any more. Calls
// that were sent fail with ErrUnknown, the others wait for the next registration.
func (p *Pending) Unregister() {
	p.Retry(math.MaxUint64) // abandoned calls get no result any more

	p.mu.Lock()
	defer p.mu.Unlock()
	p.proposer = 0
	p.incarnation++
	p.fail(fmt.Errorf("%w: another process has registered as this node",
		outcome.ErrUnknown), func(*Call) bool { return true })
}

// MarkSkipped is called when an observer installs a snapshot.
func (p *Pending) MarkSkipped() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.calls {
		c.skipped = true
	}
}

// ReplaceRegistration gives an observer a new proposer ID, or 0 for none. The former proposer was
// removed together with its results (S8). A call is sent again if the observer would have seen its
// result. All other calls that were sent fail with ErrUnknown.
func (p *Pending) ReplaceRegistration(proposer, tick uint64) {
	p.mu.Lock()
	p.proposer = proposer
	p.fail(fmt.Errorf("%w: this observer was cut off for so long that the cluster has forgotten the result",
		outcome.ErrUnknown),
		func(c *Call) bool { return c.skipped })
	p.mu.Unlock()
	p.Retry(tick)
}
