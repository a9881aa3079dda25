package handover

import (
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// moveCost is how long the cluster takes to forget one move of leadership.
const moveCost = 5 * time.Minute

// moveDelays says how long another voter must have been better than the leader before leadership
// moves. The index is the number of recent moves. Moves are limited because each one interrupts
// writes, and restarts the TTLs of dead holders (S11).
var moveDelays = [...]time.Duration{timeouts.Report / 2, timeouts.Report / 2, 7 * time.Second, 30 * time.Second, moveCost}

// Account is a kind of move. Each account counts its moves separately, so that moves for speed
// never delay a move that is needed to keep sessions alive.
type Account int

// The accounts.
const (
	Links Account = iota
	Speed
	free // for moves that are never counted
)

// Budget counts the recent moves of the whole cluster. Reports carry it to the next leader. The zero value
// has seen no move.
type Budget struct {
	paid [free + 1]time.Duration // when all moves are forgotten
}

// Debt returns the time until all moves of an account are forgotten.
func (b *Budget) Debt(a Account, now time.Duration) time.Duration { return max(0, b.paid[a]-now) }

// Adopt takes over the debt that another node reports, if it includes a move that this node has not
// counted. It ignores a small difference, which comes from the age of the report.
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
