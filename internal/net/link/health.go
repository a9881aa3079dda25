package link

import (
	"context"
	"net"
	"sync"
	"time"
)

// When a host leaves its address, TCP notices only after seconds of unanswered retransmissions, and on an idle
// connection never. A slow or saturated link looks the same. So while data on a connection is unacknowledged, the
// pipe dials a second one: if that succeeds first, it replaces the first one. This needs the kernel's TCP statistics,
// which only Linux gives; elsewhere the kernel's own timeouts apply.

const (
	// beatInterval is how often an idle connection carries a frame, and how often all are checked.
	beatInterval = 250 * time.Millisecond
	// relaxedInterval replaces it while PipeConfig.Relaxed returns true.
	relaxedInterval = 2 * time.Second
	// silentAfter is how long data may be unacknowledged, beside two round trips, before a second connection is tried.
	silentAfter = 500 * time.Millisecond
	// slowDial is how long a dial takes before a Nudge restarts it.
	slowDial = time.Second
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
func (p *Pipe) watchHealth(ctx context.Context, check func() (health, error), beat func()) net.Conn {
	interval := beatInterval
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil
		}
		h, err := check()
		switch {
		case err != nil:
			return nil // it is closed
		case h.silent():
			if other := p.tryAnother(ctx, check, slowDial+4*h.roundTrip); other != nil {
				return other
			}
		case !h.unacked && h.sent >= interval/2:
			beat()
		}

		if next := p.healthInterval(); next != interval {
			interval = next
			ticker.Reset(interval)
		}
	}
}

func (p *Pipe) healthInterval() time.Duration {
	if p.cfg.Relaxed != nil && p.cfg.Relaxed() {
		return relaxedInterval
	}
	return beatInterval
}

// tryAnother dials a second connection, and returns it if the first one is still silent then.
func (p *Pipe) tryAnother(ctx context.Context, check func() (health, error), timeout time.Duration) net.Conn {
	dialling, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	other, err := p.dial(dialling)
	if err != nil {
		return nil
	}
	if h, err := check(); err != nil || !h.silent() || ctx.Err() != nil {
		HangUp(other)
		return nil
	}
	return other
}

// dial calls PipeConfig.Dial. If that takes longer than slowDial, the next Nudge cancels it: its
// packets may go to a former address of the peer.
func (p *Pipe) dial(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		slow := time.NewTimer(slowDial)
		defer slow.Stop()
		select {
		case <-slow.C:
		case <-ctx.Done():
			return
		}
		select {
		case <-p.nudge:
			p.Nudge() // for the next dial
			cancel()
		case <-ctx.Done():
		}
	})
	return p.cfg.Dial(ctx)
}
