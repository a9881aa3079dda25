package drainer

import (
	"time"

	"github.com/kith-go/kith/internal/base/retry"
)

const (
	// failsFor is how long a check that has passed before must fail until the node drains.
	failsFor = 5 * time.Second
	// The drain ends when the check has passed for minRecovery. Each relapse doubles that, up to
	// maxRecovery. A check that has not drained the node for maxRecovery starts anew.
	minRecovery, maxRecovery = 30 * time.Second, 10 * time.Minute
)

// verdict decides from the results of one check whether the node drains. The zero value is the
// verdict before the first result.
type verdict struct {
	drains    bool
	hasPassed bool      // ever
	fails     bool      // the last result
	since     time.Time // of the first result in a row that was like the last
	recovered time.Time // when the last drain ended
	streak    int       // drains with less than maxRecovery between them
}

// next returns the verdict after a call of the check that has run from began until now.
func (v verdict) next(began, now time.Time, fails bool) verdict {
	if fails != v.fails || v.since.IsZero() {
		v.fails, v.since = fails, began
	}
	v.hasPassed = v.hasPassed || !fails

	switch lasted := now.Sub(v.since); {
	case fails && !v.drains && (lasted >= failsFor || !v.hasPassed):
		if v.since.Sub(v.recovered) >= maxRecovery {
			v.streak = 0
		}
		v.drains, v.streak = true, v.streak+1
	case !fails && v.drains && lasted >= v.recovery():
		v.drains, v.recovered = false, now
	}
	return v
}

// recovery returns how long the check must pass to end the drain.
func (v verdict) recovery() time.Duration {
	return retry.Backoff{Min: minRecovery, Max: maxRecovery}.After(v.streak)
}
