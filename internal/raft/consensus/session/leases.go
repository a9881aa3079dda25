package session

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state"
)

// ClockError is how wrong the rate of a clock may be: ρ in the safety rules (S11).
const ClockError = 0.01

// Longest returns how long to wait by any clock to be sure that ttl has really passed.
func Longest(ttl time.Duration) time.Duration {
	return ttl + time.Duration(float64(ttl)*ClockError)
}

// Shortest returns the time that any clock can count while it is certain that ttl has not really
// passed yet.
func Shortest(ttl time.Duration) time.Duration {
	return ttl - time.Duration(float64(ttl)*ClockError)
}

// Leases are the deadlines of all sessions, which only the leader keeps (S11). They are not in the
// log: a new leader gives every session its full TTL. The zero value has none. They are not safe
// for concurrent use.
type Leases struct {
	// Grace is the holders' grace period. Only a mutation (a deliberate bug for tests) uses it.
	Grace time.Duration

	sessions map[uint64]*lease
	newest   uint64 // the newest session with a lease
	// next is a time before which no lease expires, so that most ticks need not check them.
	next time.Duration
	// ending are the sessions that the next entry of this term ends.
	ending []uint64
}

type lease struct {
	// ttl is the session's TTL when this leader began to track it. asked is the TTL in the last
	// Request.
	ttl, asked time.Duration
	// deadline is TTL(1+ρ) after the leader received the latest renewal that it has confirmed, or
	// later.
	deadline time.Duration
	// extra postpones the expiry until the next renewal. The age of a renewal does not include it.
	extra  time.Duration
	ending bool // no renewal is confirmed any more
	why    string
}

func (l *Leases) add(session uint64, ttl, deadline time.Duration) {
	if l.sessions == nil {
		l.sessions, l.next = make(map[uint64]*lease), math.MaxInt64
	}
	l.sessions[session] = &lease{ttl: ttl, deadline: deadline}
	l.newest = max(l.newest, session)
	l.next = min(l.next, deadline)
}

// End schedules a session to end with the next entry. It returns false if the end was already
// scheduled.
func (l *Leases) End(session uint64, why string) bool {
	one := l.sessions[session]
	if one == nil || one.ending {
		return false
	}
	one.ending, one.why = true, why
	l.ending = append(l.ending, session)
	return true
}

// Remove forgets sessions that have ended.
func (l *Leases) Remove(ended []uint64) {
	for _, id := range ended {
		delete(l.sessions, id)
	}
}

// expired returns the sessions whose deadline has passed.
func (l *Leases) expired(now time.Duration) (expired []uint64) {
	if now <= l.next {
		return nil
	}
	l.next = math.MaxInt64
	for id, one := range l.sessions {
		switch {
		case one.ending:
		case now > one.deadline+one.extra:
			expired = append(expired, id)
		default:
			l.next = min(l.next, one.deadline)
		}
	}
	slices.Sort(expired)
	return expired
}

// Track adds the sessions that were opened since the last call.
func (l *Leases) Track(m *state.Machine, now time.Duration) {
	for s := range m.SessionsAfter(l.newest) {
		ttl := time.Duration(s.TTL) * time.Millisecond
		l.add(s.ID, ttl, now+l.leaseTime(ttl))
	}
}

// leaseTime is how long the leader keeps a session without a renewal.
func (l *Leases) leaseTime(ttl time.Duration) time.Duration {
	if mutation.Bug(mutation.GrantEarly) {
		return max(0, ttl-2*(Longest(ttl)-ttl)-l.Grace) // before the holder gives it up
	}
	return Longest(ttl)
}

// Expire ends the sessions whose deadline has passed, and returns them.
func (l *Leases) Expire(now time.Duration) []uint64 {
	expired := l.expired(now)
	for _, id := range expired {
		l.End(id, fmt.Sprintf("it was not renewed within %v: its owner has ended, is paused or overloaded, or is cut off",
			cmp.Or(l.sessions[id].asked, l.sessions[id].ttl)))
	}
	return expired
}

// Extend postpones all deadlines by the time for which the leader could not confirm renewals.
func (l *Leases) Extend(by time.Duration) {
	for _, one := range l.sessions {
		one.extra += by
	}
}

// Ending returns the sessions that the next entry must end. The result is read-only.
func (l *Leases) Ending() []uint64 { return l.ending }

// Proposed records that an entry now contains the sessions that Ending returned.
func (l *Leases) Proposed() { l.ending = nil }

// Cause returns why this leader ends a session, "" if it does not.
func (l *Leases) Cause(session uint64) string {
	if one := l.sessions[session]; one != nil {
		return one.why
	}
	return ""
}

// Deadline returns when a session expires, 0 if it has no lease.
func (l *Leases) Deadline(session uint64) time.Duration {
	if one := l.sessions[session]; one != nil {
		return one.deadline
	}
	return 0
}

// Renew extends leases, and returns the answers to the requests. A majority must have confirmed the
// leader's leadership after the requests arrived.
func (l *Leases) Renew(m *state.Machine, received time.Duration, requests []Request) []Renewal {
	var confirmed []Renewal
	for _, n := range requests {
		switch held := l.sessions[n.Session&^ageFlag]; {
		case held == nil || held.ending:
		case n.Session&ageFlag != 0:
			confirmed = append(confirmed, held.answerAge(n.Renewal, received))
		default:
			held.asked, held.extra = n.TTL, 0
			held.deadline = max(held.deadline, received+l.leaseTime(cmp.Or(n.TTL, held.ttl)))

			grant := m.LastGrant(n.Session)
			if mutation.Bug(mutation.LagEndsSession) {
				grant = m.Revision()
			}
			confirmed = append(confirmed, Renewal{grant | grantFlag, n.Nonce})
		}
	}

	return confirmed
}

// answerAge answers a request for the age of the last renewal. The leader received the request at
// the given time.
func (l *lease) answerAge(question Renewal, received time.Duration) Renewal {
	age := max(0, received+Longest(l.ttl)-l.deadline)
	micros := (age + time.Microsecond - 1) / time.Microsecond // rounded up
	return Renewal{uint64(micros) | ageFlag, question.Nonce}
}
