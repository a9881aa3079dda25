package consensus

import (
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/session"
	"github.com/kith-go/kith/internal/raft/state"
)

// renewals are the requests of one node, and when the leader has received them.
type renewals struct {
	from     uint64
	received time.Duration
	requests []session.Renewal
}

// expireSessions proposes the end of sessions whose deadline has passed, and advances agreed time
// when a key expires.
func (l *leader) expireSessions() {
	if !l.termCommitted {
		return
	}
	now := l.clock()
	l.leases.Track(l.machine, now)
	for _, id := range l.leases.Expire(now) {
		l.log.Info("session expired", "session", id)
	}
	due, any := l.machine.NextExpiry()
	if len(l.leases.Ending()) > 0 || any && l.inFlight == 0 && timeEntryDue(l.machine.Time(), l.agreedTime.now(now), due) {
		l.proposeEntry(nil)
	}
}

// renew confirms the renewals that a node has requested, after a read round: only a node that still
// leads may promise anything (S11).
func (l *leader) renew(from uint64, received time.Duration, requests []session.Renewal) {
	if !l.termCommitted || l.member.isHung() {
		return // the node asks again
	}
	if mutation.Bug(mutation.RenewAlone) {
		l.confirmRenewals(from, received, requests)
		return
	}
	if l.mayDefer(from, requests) {
		l.deferred = append(l.deferred, renewals{from, received, requests})
		return
	}
	l.confirmAfterRound(renewals{from, received, requests})
}

// mayDefer reports whether no caller waits for the renewals: they are of the own session of a paced
// node. Those of all such nodes share one round in each tick.
func (l *leader) mayDefer(from uint64, requests []session.Renewal) bool {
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

func (l *leader) confirmRenewals(from uint64, received time.Duration, requests []session.Renewal) {
	l.leases.Track(l.machine, l.clock())
	confirmed := l.leases.Renew(l.machine, received, requests)
	if from == l.id {
		l.sessions.Confirm(confirmed)
	} else if len(confirmed) > 0 {
		l.member.send(from, link.KindRenewed, encodeValues(confirmed...))
	}
}
