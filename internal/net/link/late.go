package link

import (
	"maps"
	"net"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
)

// The time-outs of a link allow for the scheduling delays that its node knows (S22). An unknown
// node states its delay in the handshake, but that same delay can make the handshake time out. So
// after a handshake has timed out, a few further handshakes with the same party get more time.

const (
	// extraTime is the additional time for those handshakes. It applies for slowMemory after the
	// timeout.
	extraTime  = 40 * time.Second
	slowMemory = time.Minute
	// At most maxSlowParties have maxExtended such handshakes each. That leaves three quarters of
	// maxPerHost and maxHandshaking to others.
	maxSlowParties, maxExtended = 32, 4
)

// slowParties records the parties whose handshake has timed out: the calling host for an incoming
// connection, and the dialled address for an outgoing connection. The zero value is ready. It is
// safe for concurrent use.
type slowParties struct {
	mu      sync.Mutex // guards parties and their fields
	parties map[string]*slowParty
}

type slowParty struct {
	until    time.Time
	extended int // handshakes in progress
}

// add notes a time-out.
func (s *slowParties) add(party string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.parties == nil {
		s.parties = make(map[string]*slowParty)
	}
	now := time.Now()
	maps.DeleteFunc(s.parties, func(_ string, p *slowParty) bool { return p.extended == 0 && now.After(p.until) })

	if p := s.parties[party]; p != nil {
		p.until = now.Add(slowMemory)
	} else if len(s.parties) < maxSlowParties {
		s.parties[party] = &slowParty{until: now.Add(slowMemory)}
	}
}

// begin returns the additional time for a handshake. Call end when that is over.
func (s *slowParties) begin(party string) (extra time.Duration, end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()

	p := s.parties[party]
	if p == nil || p.extended == maxExtended || time.Now().After(p.until) {
		return 0, func() {}
	}

	p.extended++
	return extraTime, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		p.extended--
	}
}

// expireAfter makes reads and writes of c fail after a time-out; see [late.Meter.AfterFunc].
func expireAfter(c net.Conn, timeout time.Duration, hops int) (stop func() bool) {
	return meterOf(c).AfterFunc(timeout, hops, func() { c.SetDeadline(time.Unix(1, 0)) })
}

// meterOf returns the meter of the link that c belongs to, or nil.
func meterOf(c net.Conn) *late.Meter {
	if tracked, ok := trackedOf(c); ok {
		return tracked.link.cfg.Late
	}
	return nil
}

// allowForReader returns how much longer than usual a write may wait for a late reader. It extends
// the kernel's timeout by the same amount, because the kernel would otherwise end a connection
// whose window stays full. It is cheap enough for each write.
func (c *conn) allowForReader() time.Duration {
	if now := time.Since(c.opened); now >= time.Duration(c.allowanceEnd.Load()) {
		c.allowanceEnd.Store(int64(now + late.Recheck))

		extra := c.link.cfg.Late.Allow(0, late.RoundTrip).Truncate(time.Second)
		if c.allowance.Swap(int64(extra)) != int64(extra) {
			extendTCPTimeout(c, extra)
		}
	}
	return time.Duration(c.allowance.Load())
}
