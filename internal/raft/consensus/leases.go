package consensus

import (
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/session"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
)

// renewals holds the requests of one node, and the time at which the leader received them.
type renewals struct {
	from     uint64
	received time.Duration
	requests []session.Request
}

// expireSessions proposes the end of sessions whose deadline has passed, and advances agreed time
// when a key expires.
func (l *leader) expireSessions() {
	if !l.termCommitted || l.patience.IsSilent() {
		return
	}
	now := l.clock()
	l.leases.Track(l.machine, now)
	unread := late.RaftRound * l.late.Peak() // renewals received this long ago may still be unread
	for _, id := range l.leases.Expire(now - unread) {
		l.log.Info("session expired", "session", id)
	}
	if len(l.leases.Ending()) > 0 || l.inFlight == 0 && l.needsTimeEntry(now) {
		l.proposeEntry(nil)
	}
}

// needsTimeEntry reports whether a key with a TTL needs an entry that only advances agreed time.
func (l *leader) needsTimeEntry(clock time.Duration) bool {
	due, expires := l.machine.NextExpiry()
	led := (l.tick - l.ledSince) * uint64(timeouts.Tick/time.Millisecond)
	return expires && timeEntryDue(l.machine.Time(), l.agreedTime.now(clock), due, led)
}

// renew confirms the renewals that a node has requested. It first waits for a read round, because
// only a node that still leads may extend a session (S11).
func (l *leader) renew(from uint64, received time.Duration, requests []session.Request) {
	if l.hung {
		return // the node asks again
	}
	if !l.termCommitted {
		for _, r := range requests {
			l.early[r.Session] = renewals{from, received, []session.Request{r}}
		}
		return
	}

	if l.isConfirmedBy(from, requests) || mutation.Bug(mutation.RenewAlone) {
		l.confirmRenewals(from, received, requests)
		return
	}
	if l.mayDefer(from, requests) && l.late.Peak() == 0 {
		l.deferred = append(l.deferred, renewals{from, received, requests})
		return
	}
	l.confirmAfterRound(renewals{from, received, requests})
}

// isConfirmedBy reports whether the request itself makes the read round unnecessary. That is the
// case if this node and the sender form a majority, and both were in this term after the sender had
// read its clock. No later leader can then have begun before that moment. This halves the hops of a
// renewal among three voters.
func (l *leader) isConfirmedBy(from uint64, requests []session.Request) bool {
	if len(requests) != 1 || requests[0].Term != l.term && !mutation.Bug(mutation.RenewInAnyTerm) {
		return false
	}
	return l.isMajorityWith(from)
}

// mayDefer reports whether the renewals can wait for the next tick. They can if they are for a
// paced node's own session, because no caller waits for these. All deferred renewals share one read
// round per tick.
func (l *leader) mayDefer(from uint64, requests []session.Request) bool {
	if p := l.follower(from); len(requests) != 1 || !state.IsObserverID(from) && (p == nil || !p.paced) {
		return false
	}
	s, ok := l.machine.Session(requests[0].Session)
	return ok && s.Client == ""
}

// renewDeferred is called on each tick.
func (l *leader) renewDeferred() {
	if deferred := l.deferred; len(deferred) > 0 {
		l.deferred = nil
		l.confirmAfterRound(deferred...)
	}
}

// renewEarly is called after the first commit.
func (l *leader) renewEarly() {
	for _, n := range l.early {
		l.confirmAfterRound(n)
	}
	l.early = nil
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

func (l *leader) confirmRenewals(from uint64, received time.Duration, requests []session.Request) {
	l.leases.Track(l.machine, l.clock())
	confirmed := l.leases.Renew(l.machine, received, requests)
	if from == l.id {
		l.sessions.Confirm(confirmed)
	} else if len(confirmed) > 0 {
		l.sendFrame(from, link.KindRenewed, encodeValues(confirmed...))
	}
}
