package handover

import (
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// moveCost is how long the cluster takes to forget one move of leadership.
const moveCost = 5 * time.Minute

// moveDelays says how long another voter must have been better than the leader before leadership
// moves. The index is the number of recent moves. Moves are limited because each move interrupts
// writes, and restarts the TTLs of sessions whose holders have died (S11).
var moveDelays = [...]time.Duration{timeouts.Report / 2, timeouts.Report / 2, 7 * time.Second, 30 * time.Second, moveCost}

// Account is a kind of move. Links counts the moves away from a leader with broken links, and Speed
// counts the moves away from a slow or busy leader. Moves of the kind Links are needed to keep
// sessions alive. The accounts are separate so that moves of the kind Speed never delay them.
type Account int

// The accounts.
const (
	Links Account = iota
	Speed
	free // for moves that are never counted
)

// Budget counts the recent moves of the whole cluster. The voters' reports carry the counts to the
// next leader. The zero value has counted no moves.
type Budget struct {
	paid [free + 1]time.Duration // by account, the time at which all its moves are forgotten
}

// Debt returns the time until all moves of an account are forgotten.
func (b *Budget) Debt(a Account, now time.Duration) time.Duration { return max(0, b.paid[a]-now) }

// Adopt takes over the debt (see [Budget.Debt]) that another node reports, if that debt includes a
// move that this node has not counted. Adopt ignores a small difference, which comes from the age
// of the report.
func (b *Budget) Adopt(a Account, debt, now time.Duration) {
	if debt > b.Debt(a, now)+moveCost/10 && !mutation.Bug(mutation.ForgetMoves) {
		b.paid[a] = now + min(debt, moveCost*time.Duration(len(moveDelays)))
	}
}

func (b *Budget) spend(a Account, now time.Duration) {
	if a != free {
		b.paid[a] = now + b.Debt(a, now) + moveCost
	}
}

func (b *Budget) delay(a Account, now time.Duration) time.Duration {
	moves := int((b.Debt(a, now) + moveCost - 1) / moveCost)
	return moveDelays[min(moves, len(moveDelays)-1)]
}
