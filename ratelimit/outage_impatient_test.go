package ratelimit_test

import (
	"context"
	"testing"
	"time"

	"github.com/kith-go/kith/ratelimit"
)

// The call that tries the cluster during an outage gives up early, so it proves nothing.
func TestCallerThatGivesUpEndsNoOutage(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		l := s.limiter("alpha", ratelimit.Limit{Calls: 100, Per: time.Hour})
		s.allows(l, "ann", 99)
		s.Partition([]string{"alpha"})
		s.wantBurst(l, timeout-1, 0, 10)

		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		if r, err := l.Allow(ctx, "ann"); err == nil || ctx.Err() == nil {
			s.t.Fatalf("got %+v, %v; want the call to wait until its context ends", r, err)
		}

		s.wantBurst(l, 0, 0, 1)
	})
}
