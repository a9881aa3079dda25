package rules

import (
	"maps"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
)

const (
	// flapMemory is how long a node's count of lost workers is kept after the latest loss.
	flapMemory = 5 * time.Minute
	// The limits of the delay for a worker on a node that has lost two or more workers; see Delay.
	minFlapDelay, maxFlapDelay = 2 * time.Second, time.Minute
)

// Flaps counts, by node, the workers that disappeared without an orderly leave. Every worker keeps
// these counts, so that it has them if it becomes the planner.
type Flaps map[string]flap

type flap struct {
	losses int
	last   time.Time
}

// Add counts the loss of a worker on a node.
func (f Flaps) Add(node string, now time.Time) {
	maps.DeleteFunc(f, func(_ string, old flap) bool { return now.Sub(old.last) > flapMemory })
	f[node] = flap{losses: f[node].losses + 1, last: now}
}

// Delay returns how long a new worker on the node must wait before it gets shards. The argument
// joined says when the worker joined. The delay is 0 after the node's first loss, and 2 s after the
// second. Each further loss doubles it, up to a minute. After five minutes without a loss, the delay
// is 0 again.
func (f Flaps) Delay(node string, joined time.Time) time.Duration {
	known := f[node]
	if known.losses < 2 || joined.Sub(known.last) > flapMemory {
		return 0
	}
	return retry.Backoff{Min: minFlapDelay, Max: maxFlapDelay}.After(known.losses - 1)
}
