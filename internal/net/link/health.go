package link

import (
	"context"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/ticker"
)

// When a host loses its address, TCP notices only after seconds of unanswered retransmissions, and
// never on an idle connection. A slow or saturated link looks the same. So while data on a
// connection is unacknowledged, a PeerConn dials a second connection. If that dial succeeds before
// the data is acknowledged, the second connection replaces the first. This needs the kernel's TCP
// statistics, which only Linux provides; elsewhere the kernel's own timeouts apply.

const (
	// beatInterval is how often an idle connection carries a frame, and how often every connection
	// is checked.
	beatInterval = 250 * time.Millisecond
	// relaxedInterval replaces beatInterval while PeerConfig.Relaxed returns true.
	relaxedInterval = 2 * time.Second
	// silentAfter is how long data may be unacknowledged, in addition to two round trips, before a
	// second connection is tried.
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

// watchHealth calls beat while a connection is idle. It returns a new connection as soon as the
// peer answers on it while the current connection stays silent. It returns nil when ctx ends.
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
			return nil // the connection is closed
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
