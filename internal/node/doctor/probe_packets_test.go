package doctor

import (
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/node/health"
)

// The pings of an observer wait longer, so its time ends before its attempts do.
func TestUnansweredPingsAreSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, wait := range []time.Duration{timeout / (2 * maxPings), timeout} {
			p := prober{Ping: func(string) (time.Duration, error) {
				time.Sleep(wait)
				return 0, errors.New("no response")
			}}
			if got := p.tryPackets(t.Context(), "bravo", netip.AddrPort{}); got.Failure != health.FailureSilent {
				t.Errorf("pings of %v: %+v", wait, got)
			}
		}
	})
}
