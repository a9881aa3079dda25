// Package logbudget limits the log messages that unauthenticated clients can cause.
package logbudget

import (
	"sync"
	"time"
)

// PerMinute is how many different messages a [Budget] allows in a minute.
const PerMinute = 20

// Budget allows each message once a minute, and [PerMinute] in total. The zero value is ready to use.
// It is safe for concurrent use.
type Budget struct {
	mu     sync.Mutex // guards the fields below
	since  time.Time
	logged map[string]bool // messages logged in the current minute
}

// Allow reports whether the message that key identifies may be logged now, and counts it if so.
func (b *Budget) Allow(key string, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.logged == nil || now.Sub(b.since) >= time.Minute {
		b.since, b.logged = now, make(map[string]bool)
	}
	if b.logged[key] || len(b.logged) >= PerMinute {
		return false
	}
	b.logged[key] = true
	return true
}
