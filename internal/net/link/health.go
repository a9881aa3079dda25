package link

import (
	"context"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/ticker"
)

// When a host leaves its address, TCP notices only after seconds of unanswered retransmissions, and
// on an idle connection never. A slow or saturated link looks the same. So while data on a
// connection is unacknowledged, a PeerConn dials a second one: if that succeeds first, it replaces
// the first one. This needs the kernel's TCP statistics, which only Linux gives; elsewhere the
// kernel's own timeouts apply.

const (
	// beatInterval is how often an idle connection carries a frame, and how often all are checked.
	beatInterval = 250 * time.Millisecond
	// relaxedInterval replaces it while PeerConfig.Relaxed returns true.
	relaxedInterval = 2 * time.Second
	// silentAfter is how long data may be unacknowledged, beside two round trips, before a second
	// connection is tried.
	silentAfter = 500 * time.Millisecond
)

// health holds the kernel's statistics of a connection.
type health struct {
	unacked   bool          // sent data is not acknowledged
	sent      time.Duration // since data was last sent
	heard     time.Duration // since the last acknowledgement
	roundTrip time.Duration
}

// silent reports whether the connection may be dead.
func (h health) silent() bool { return h.unacked && h.heard > silentAfter+2*h.roundTrip }

// watchHealth calls beat while a connection is idle. It returns another connection as soon as that
// answers and the first one does not, and nil when ctx ends.
func (p *PeerConn) watchHealth(ctx context.Context, check func() (health, error), beat func()) *dialled {
	interval := beatInterval
	timer := time.NewTimer(interval)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return nil
		}
		h, err := check()
		switch {
		case err != nil:
			return nil // it is closed
		case h.silent():
			if other := p.tryAnother(ctx, check, redialInterval+4*h.roundTrip); other != nil {
				return other
			}
		case beat != nil && !h.unacked && h.sent >= interval/2:
			beat()
		}

		interval = p.healthInterval()
		timer.Reset(ticker.Shared(interval))
	}
}

func (p *PeerConn) healthInterval() time.Duration {
	if p.cfg.Relaxed != nil && p.cfg.Relaxed() {
		return relaxedInterval
	}
	return beatInterval
}

// tryAnother dials the peer's name, and returns that connection if the first one is still silent.
func (p *PeerConn) tryAnother(ctx context.Context, check func() (health, error), timeout time.Duration) *dialled {
	dialling, cancel := p.pair.WithTimeoutCause(ctx, timeout, late.Handshake, context.DeadlineExceeded)
	defer cancel()

	conn, other, err := p.cfg.Dial(dialling, "")
	if err != nil {
		return nil
	}
	if h, err := check(); err != nil || !h.silent() || ctx.Err() != nil {
		HangUp(conn)
		return nil
	}
	return &dialled{conn: conn, other: other}
}
