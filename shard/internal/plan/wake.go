package plan

import (
	"time"

	"github.com/kith-go/kith/internal/base/late"
)

// Earliest returns the first of these times. The zero time means never.
func Earliest(times ...time.Time) (first time.Time) {
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

// Extend returns the end of a time-out, extended by an allowance for nodes that are late because
// they are busy (S22). If the result is in the future, the time-out has not expired. The caller must
// then call Extend again when that moment comes, because the allowance can change.
func Extend(end time.Time, allowance time.Duration, now time.Time) time.Time {
	if now.Before(end) {
		return end
	}
	return Earliest(end.Add(allowance), now.Add(late.Recheck))
}

// upcoming returns t if t is in the future, and otherwise the zero time.
func upcoming(t, now time.Time) time.Time {
	if t.After(now) {
		return t
	}
	return time.Time{}
}

// hasCome reports whether now is at or after t. It returns false if t is zero.
func hasCome(t, now time.Time) bool { return !t.IsZero() && !now.Before(t) }
