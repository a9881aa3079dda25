package consensus

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/state"
)

// clockError is how wrong the rate of a clock may be: ρ in the safety rules (S11).
const clockError = 0.01

func longest(ttl time.Duration) time.Duration {
	return ttl + time.Duration(float64(ttl)*clockError)
}

func shortest(ttl time.Duration) time.Duration {
	return ttl - time.Duration(float64(ttl)*clockError)
}

// leases are the deadlines of all sessions, which only the leader keeps (S11). They are not in the
// log: a new leader gives every session its full time. They belong to the Raft loop.
type leases struct {
	sessions map[uint64]*lease
	newest   uint64 // the newest session with a lease
	// next is a time before which no lease expires, so that most ticks need not check them.
	next time.Duration
	// ending are the sessions that the next entry of this term ends.
	ending []uint64
	// deferred are the renewals that wait for the next tick.
	deferred []renewals
}

// renewals are the requests of one node, and when the leader has received them.
type renewals struct {
	from     uint64
	received time.Duration
	requests []renewal
}

type lease struct {
	ttl time.Duration
	// deadline is TTL(1+ρ) after the leader received the latest renewal that it has confirmed, or
	// later.
	deadline time.Duration
	ending   bool // no renewal is confirmed any more
	why      string
}

func (l *leases) add(session uint64, ttl, deadline time.Duration) {
	if l.sessions == nil {
		l.sessions, l.next = make(map[uint64]*lease), math.MaxInt64
	}
	l.sessions[session] = &lease{ttl: ttl, deadline: deadline}
	l.newest = max(l.newest, session)
	l.next = min(l.next, deadline)
}

// end has the next entry end a session. It returns false if that was done before.
func (l *leases) end(session uint64) bool {
	one := l.sessions[session]
	if one == nil || one.ending {
		return false
	}
	one.ending = true
	l.ending = append(l.ending, session)
	return true
}

// remove forgets sessions that have ended.
func (l *leases) remove(ended []uint64) {
	for _, id := range ended {
		delete(l.sessions, id)
	}
}

// expired returns the sessions whose deadline has passed.
func (l *leases) expired(now time.Duration) (expired []uint64) {
	if now <= l.next {
		return nil
	}
	l.next = math.MaxInt64
	for id, one := range l.sessions {
		switch {
		case one.ending:
		case now > one.deadline:
			expired = append(expired, id)
		default:
			l.next = min(l.next, one.deadline)
		}
	}
	slices.Sort(expired)
	return expired
}

// addLeases adds the sessions that were opened since the last call.
func (l *leader) addLeases(now time.Duration) {
	for s := range l.machine.SessionsAfter(l.leases.newest) {
		ttl := time.Duration(s.TTL) * time.Millisecond
		l.leases.add(s.ID, ttl, now+l.leaseTime(ttl))
	}
}

// leaseTime is how long the leader keeps a session without a renewal.
func (l *leader) leaseTime(ttl time.Duration) time.Duration {
	if mutation.Bug(mutation.GrantEarly) {
		return max(0, ttl-2*(longest(ttl)-ttl)-l.cfg.SessionGrace) // before the holder gives it up
	}
	return longest(ttl)
}

// expireSessions proposes the end of sessions whose deadline has passed, and advances agreed time
// when a key expires.
func (l *leader) expireSessions() {
	if !l.termCommitted {
		return
	}
	now := l.clock()
	l.addLeases(now)
	for _, id := range l.leases.expired(now) {
		l.log.Info("session expired", "session", id)
		l.leases.end(id)
		l.leases.sessions[id].why = fmt.Sprintf("it was not renewed within %v: its owner has ended, is paused or overloaded, or is cut off",
			l.leases.sessions[id].ttl)
	}
	due, any := l.machine.NextExpiry()
	if len(l.leases.ending) > 0 || any && l.inFlight == 0 && timeEntryDue(l.machine.Time(), l.agreedTime.now(now), due) {
		l.proposeEntry(nil)
	}
}

// renew confirms the renewals that a node has requested, after a read round: only a node that still
// leads may promise anything (S11).
func (l *leader) renew(from uint64, received time.Duration, requests []renewal) {
	if !l.termCommitted {
		return // the node asks again
	}
	if mutation.Bug(mutation.RenewAlone) {
		l.confirmRenewals(from, received, requests)
		return
	}
	if l.mayDefer(from, requests) {
		l.leases.deferred = append(l.leases.deferred, renewals{from, received, requests})
		return
	}
	l.confirmAfterRound(renewals{from, received, requests})
}

// mayDefer reports whether no caller waits for the renewals: they are of the own session of a paced
// node. Those of all such nodes share one round in each tick.
func (l *leader) mayDefer(from uint64, requests []renewal) bool {
	if p := l.follower(from); len(requests) != 1 || !state.IsObserverID(from) && (p == nil || !p.paced) {
		return false
	}
	s, ok := l.machine.Session(requests[0].Session)
	return ok && s.Client == ""
}

// renewDeferred is called on each tick.
func (l *leader) renewDeferred() {
	if deferred := l.leases.deferred; len(deferred) > 0 {
		l.leases.deferred = nil
		l.confirmAfterRound(deferred...)
	}
}

func (l *leader) confirmAfterRound(all ...renewals) {
	_ = l.reads.add(&read{done: func(_ uint64, err error) { // fails only when the replica ends
		if err != nil || !l.isCurrent() {
			return
		}
		for _, n := range all {
			l.confirmRenewals(n.from, n.received, n.requests)
		}
	}})
}

func (l *leader) confirmRenewals(from uint64, received time.Duration, requests []renewal) {
	l.addLeases(l.clock())
	var confirmed []renewal
	for _, n := range requests {
		switch held := l.leases.sessions[n.Session&^ageFlag]; {
		case held == nil || held.ending:
		case n.Session&ageFlag != 0:
			confirmed = append(confirmed, held.answerAge(n, received))
		default:
			held.deadline = max(held.deadline, received+l.leaseTime(held.ttl))
			confirmed = append(confirmed, renewal{l.machine.LastGrant(n.Session) | grantFlag, n.Nonce}, n)
		}
	}

	if from == l.id {
		l.renewals.confirm(confirmed)
	} else if len(confirmed) > 0 {
		l.member.send(from, link.KindRenewed, encodeValues(confirmed...))
	}
}

// answerAge returns the answer to a question that the leader has received at the given time.
func (l *lease) answerAge(question renewal, received time.Duration) renewal {
	age := max(0, received+longest(l.ttl)-l.deadline)
	micros := (age + time.Microsecond - 1) / time.Microsecond // rounded up
	return renewal{uint64(micros) | ageFlag, question.Nonce}
}
