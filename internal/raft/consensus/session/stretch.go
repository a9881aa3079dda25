package session

import (
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// stretch decides the TTL of a node's own session (S11). A new leader knows only the committed TTL.
// So a renewal never asks for more than the committed TTL, and the committed TTL is shortened only
// after all longer renewals have expired. All times use the replica's clock.
type stretch struct {
	// wanted is the TTL that the node needs, or has needed until neededAt.
	wanted, neededAt time.Duration
	// allowed is a TTL that every later leader grants, whether or not a pending change is
	// committed.
	allowed time.Duration
	// committed is the TTL in the log, 0 while that is unknown.
	committed time.Duration
	changing  bool
	// promised is when the last of the renewals that were sent runs out.
	promised time.Duration
}

// newStretch returns the state of a session that was opened with this TTL.
func newStretch(ttl, now time.Duration) stretch {
	return stretch{wanted: ttl, neededAt: now, allowed: ttl, committed: ttl, promised: now + ttl}
}

// fit doubles ttl until it reaches need or longest. Doubling allows only a few values, so the TTL
// rarely changes.
func fit(ttl, need, longest time.Duration) time.Duration {
	for ttl < min(need, longest) {
		ttl = min(2*ttl, longest)
	}
	return ttl
}

// need records the TTL that the node currently needs. A shorter TTL takes effect only after
// timeouts.Calm.
func (s *stretch) need(ttl, now time.Duration) {
	if ttl >= s.wanted || now-s.neededAt >= timeouts.Calm {
		s.wanted, s.neededAt = ttl, now
	}
}

// ask returns the TTL of a renewal that is sent now.
func (s *stretch) ask(now time.Duration) time.Duration {
	ttl := min(s.wanted, s.allowed)
	if mutation.Bug(mutation.StretchBeforeCommit) {
		ttl = s.wanted
	}
	s.promised = max(s.promised, now+ttl)
	return ttl
}

// beginChange returns the TTL to propose now, or 0. The result of the proposal goes to endChange.
func (s *stretch) beginChange(now time.Duration) time.Duration {
	early := s.promised > now+s.wanted && !mutation.Bug(mutation.ShortenEarly)
	if s.changing || s.wanted == s.committed || early {
		return 0
	}
	s.changing, s.committed, s.allowed = true, 0, min(s.allowed, s.wanted)
	return s.wanted
}

// endChange records the TTL that was committed, or 0 after a failure.
func (s *stretch) endChange(committed time.Duration) {
	s.changing, s.committed, s.allowed = false, committed, max(s.allowed, committed)
}
