package cron

import "time"

// noteMissed adds to the record the fire times up to now that get no call, and reports whether it
// has added any. due is the fire time that is caught up, or zero.
func (l *leader) noteMissed(due, now time.Time) bool {
	r := &l.record
	if r.MissedUntil.Sub(now) > maxSleep { // clocks were corrected
		r.Missed, r.MissedUntil = time.Time{}, time.Time{}
	}

	first := l.times.next(later(r.Claimed, r.MissedUntil))
	if first.IsZero() || first.After(now) || !due.IsZero() && !first.Before(due) {
		return false
	}

	r.Missed, r.MissedUntil = first, now
	return true
}

// ignoreMissed keeps the fire times up to now from counting as missed.
func (r *record) ignoreMissed(now time.Time) { r.Missed, r.MissedUntil = time.Time{}, now }
