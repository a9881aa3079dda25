package plan

import (
	"cmp"
	"slices"

	"github.com/kith-go/kith/shard/internal/rules"
)

// withheld marks a shard that must stay without an owner. It takes the place of the owner's index
// while an assigner runs.
const withheld = -2

// suspectLoad has the number of suspects that assignSuspects has given a worker, and the lowest
// Limit among those suspects.
type suspectLoad struct{ count, limit int }

func (l suspectLoad) admits(s rules.Suspect) bool {
	return l.count < min(cmp.Or(l.limit, s.Limit), s.Limit)
}

// assignSuspects chooses a worker for each shard that is suspected of crashing its owners.
//
// If the suspect is a quarantined shard that is being tried again, assignSuspects sets
// owners[shard]. [assigner.balance] skips shards that have an owner, so this suspect displaces no
// other shard. For all other suspects, assignSuspects sets only fixed[shard]. [assigner.balance]
// counts such a shard in the worker's share, but does not move it.
func (a assigner) assignSuspects(owners []int, fixed []bool) {
	for _, s := range a.verdict.Suspects {
		fixed[s.Index] = false
	}

	// A worker has room unless it is full of shards that assigner.balance cannot move.
	counts, held := countOwned(len(a.workers), owners), countOwned(len(a.workers), a.holders)
	for i, holder := range a.holders {
		if fixed[i] && owners[i] == none {
			counts[holder]++
		}
	}

	loads := make([]suspectLoad, len(a.workers))
	takes := func(w int) bool { return slices.Contains(a.takers, w) && a.workers[w].hasRoom(counts[w]) }
	give := func(s rules.Suspect, w int) {
		loads[w] = suspectLoad{loads[w].count + 1, min(cmp.Or(loads[w].limit, s.Limit), s.Limit)}
		counts[w]++
		a.current.owners[s.Index], fixed[s.Index] = w, true
		if s.Trial {
			owners[s.Index] = w
		}
	}

	var rest []rules.Suspect
	for _, s := range a.verdict.Suspects {
		switch w := a.current.owners[s.Index]; {
		case owners[s.Index] != none:
		case takes(w) && loads[w].admits(s):
			give(s, w)
		default:
			rest = append(rest, s)
		}
	}

	for _, s := range rest {
		choices := slices.DeleteFunc(slices.Clone(a.takers), func(w int) bool { return !takes(w) })
		if len(choices) == 0 {
			continue
		}

		// The nodes on which the shard's owners have died may be the real cause, so prefer any
		// other node.
		died := func(w int) bool { return slices.Contains(s.Avoid, a.workers[w].node) }
		cost := func(w int) []int {
			chosen := cmp.Or(a.workers[w].run, a.workers[w].id) == s.On
			return []int{oneIf(died(w)), oneIf(!loads[w].admits(s)), oneIf(!chosen), loads[w].count, held[w], -w}
		}
		switch best := slices.MinFunc(choices, func(x, y int) int { return slices.Compare(cost(x), cost(y)) }); {
		case loads[best].admits(s):
			give(s, best)
		case takes(a.holders[s.Index]): // a running shard is not stopped only for being a suspect
			give(s, a.holders[s.Index])
		case s.Waits && (s.Trial || died(best)) && a.holders[s.Index] == none:
			owners[s.Index] = withheld
		default:
			give(s, best)
		}
	}
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}
