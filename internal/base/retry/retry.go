// Package retry computes the delays between attempts: exponential back-off with jitter.
package retry

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// Backoff yields delays that start at Min and double up to Max. Both must be positive. It is not
// safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration

	failures int // since the last Reset
}

// Next counts a failure and returns the delay before the next attempt, without jitter.
func (b *Backoff) Next() time.Duration {
	b.failures++
	return b.After(b.failures)
}

// After returns the delay after a number of failures in a row, without jitter. It is for callers
// that count the failures themselves. Numbers below 2 give Min.
func (b Backoff) After(failures int) time.Duration {
	delay := b.Min
	for ; failures > 1 && delay < b.Max; failures-- {
		delay *= 2
	}
	return min(delay, b.Max)
}

// Reset makes the next delay Min again.
func (b *Backoff) Reset() { b.failures = 0 }

// Sleep counts a failure and blocks for the next delay, with jitter. It returns false if ctx ends
// first.
func (b *Backoff) Sleep(ctx context.Context) bool { return wakeup.Sleep(ctx, Jitter(b.Next())) }

// Jitter returns a random duration between half of delay and delay, so that callers that have
// failed together do not retry together.
func Jitter(delay time.Duration) time.Duration {
	if delay <= 0 {
		return 0
	}
	return delay - rand.N(delay/2+1)
}
