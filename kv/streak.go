package kv

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// The Raft leader learns of each change first. If many callers on the leader update one key, one of
// them always writes before another node can. So a node that keeps winning leaves a gap: a time in
// which it begins no attempt.

const (
	// gapRounds is the length of a gap, in rounds of this node. A follower's round takes as long as
	// two rounds on the leader, and may have just begun.
	gapRounds = 3
	// A gap is due when the streak has lasted minStreak times as long as a gap. The factor doubles
	// with each gap that no other node uses, up to maxStreak.
	minStreak, maxStreak = 4, 32
)

// streak is a series of updates of a key by this node, without another write between them.
type streak struct {
	revision Revision // the revision of the latest update
	length   int      // the time until the next gap, as a multiple of a gap; 0 before the first update

	since   time.Time // the first update, or the end of the latest gap
	fastest pace      // the shortest times since then; longer times can include an outage
}

// extend adds an update from one revision to another. It returns the gap that is due, or 0.
func (s *streak) extend(from, to Revision, p pace, now time.Time) time.Duration {
	if s.length == 0 || from != s.revision {
		*s = streak{length: minStreak, since: now, fastest: p}
	}
	s.revision = to
	s.fastest = pace{read: min(s.fastest.read, p.read), attempt: min(s.fastest.attempt, p.attempt)}

	gap := max(gapRounds*s.fastest.round(p.attempt), timerResolution)
	if now.Sub(s.since) < time.Duration(s.length)*gap {
		return 0
	}
	s.length, s.since, s.fastest = min(2*s.length, maxStreak), now.Add(gap), p
	return gap
}

// won records a successful attempt, and begins a gap if one is due.
func (c contender) won(from, to Revision, p pace) {
	c.turns.mu.Lock()
	defer c.turns.mu.Unlock()

	now := time.Now()
	if gap := c.key.streak.extend(from, to, p, now); gap > 0 && c.key.contenders.Len() > fewContenders {
		c.key.gapEnd = now.Add(gap)
	}
}

// awaitGap reports whether the node is in a gap. If so, it blocks until the gap is over or ctx ends.
// It adds a random delay, so that the contenders do not continue in lockstep.
func (c contender) awaitGap(ctx context.Context) bool {
	c.turns.mu.Lock()
	rest := time.Until(c.key.gapEnd)
	c.turns.mu.Unlock()

	return rest > 0 && wakeup.Sleep(ctx, rest+rand.N(1+rest/gapRounds))
}
