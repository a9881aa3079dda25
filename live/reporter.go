package live

import (
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// fault is a kind of failure that no call can return as an error.
type fault int

const (
	watchFailed fault = iota
	notUpToDate
	unreadableValue
	streamRefused
	deadlineHidden
	stateFailed
	faultKinds
)

var faults = [faultKinds]struct {
	message string
	// interval is the minimum time between two log records, because thousands of streams can fail in
	// the same way.
	interval time.Duration
	// warns is set if `kith doctor` shows the fault, for the length of interval. It is not set for
	// outages, which the node reports itself.
	warns bool
}{
	watchFailed:     {"cannot watch the events", time.Minute, false},
	notUpToDate:     {"ending the streams of a replica that is not up to date", time.Minute, false},
	unreadableValue: {"cannot read an event, so all streams reload", time.Minute, true},
	streamRefused:   {"refusing a stream", time.Minute, true},
	deadlineHidden:  {"a middleware hides SetWriteDeadline, so WriteTimeout applies to streams", 24 * time.Hour, false},
	stateFailed:     {"cannot get the state of a stream", time.Minute, false},
}

// reporter logs the faults of a hub, and shows recent ones as warnings of the node. It is safe for
// concurrent use.
type reporter struct {
	log *slog.Logger
	hub string

	mu     sync.Mutex
	latest [faultKinds]occurrence
}

// occurrence records when a fault last occurred and was last logged. Both times are zero at first.
type occurrence struct {
	err          error
	seen, logged time.Time
}

func newReporter(log *slog.Logger, hub string) *reporter {
	return &reporter{log: log, hub: hub}
}

func (r *reporter) report(f fault, err error) {
	now := time.Now()

	r.mu.Lock()
	latest := &r.latest[f]
	latest.err, latest.seen = err, now
	due := now.Sub(latest.logged) >= faults[f].interval
	if due {
		latest.logged = now
	}
	r.mu.Unlock()

	if due {
		r.log.Warn("live: "+faults[f].message, "hub", r.hub, "error", err)
	}
}

// warnings is the check for Node.AddWarnings.
func (r *reporter) warnings() []string {
	r.mu.Lock()
	latest := r.latest
	r.mu.Unlock()

	var warnings []string
	for f, o := range latest {
		if faults[f].warns && time.Since(o.seen) < faults[f].interval {
			warnings = append(warnings, fmt.Sprintf("live hub %q: %s: %v", r.hub, faults[f].message, o.err))
		}
	}
	return warnings
}
