package transport

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// ownLoad is the load that this node assigns to itself. It is negative, so this node is
	// preferred to all peers.
	ownLoad = -1

	// unknownRTT is the round trip of a peer without an estimate.
	unknownRTT = time.Duration(math.MaxInt64)
)

// candidate is a node that handles the subject of a call. The functions that narrow a list of
// candidates need at least one candidate, and change the list in place.
type candidate struct {
	name     string
	priority int
	load     int           // this node's requests in progress on the candidate, or ownLoad
	rtt      time.Duration // set by nearestOf
	state    State         // always Up in a full mesh
}

// notAvoided drops the candidates that are avoided, unless all are.
func notAvoided(all []candidate, avoid func(node string) bool) []candidate {
	kept := 0
	for _, c := range all {
		if !avoid(c.name) {
			all[kept] = c
			kept++
		}
	}
	if kept == 0 {
		return all
	}
	return all[:kept]
}

func withLowestPriority(all []candidate) []candidate {
	lowest := all[0].priority
	for _, c := range all {
		lowest = min(lowest, c.priority)
	}
	return slices.DeleteFunc(all, func(c candidate) bool { return c.priority > lowest })
}

// nearestOf keeps the nearest candidate and all candidates that are about as near. Estimates are not
// exact, and one of several nodes in a data centre must not get all calls.
func nearestOf(all []candidate, estimate func(peer string) (time.Duration, bool)) []candidate {
	shortest := unknownRTT
	for i := range all {
		c := &all[i]
		if c.load == ownLoad {
			c.rtt = 0
		} else if rtt, ok := estimate(c.name); ok {
			c.rtt = max(rtt, 0)
		} else {
			c.rtt = unknownRTT
		}
		shortest = min(shortest, c.rtt)
	}

	margin := time.Millisecond + shortest/10
	return slices.DeleteFunc(all, func(c candidate) bool { return c.rtt-shortest > margin })
}

// leastLoaded returns one of the candidates with the lowest load, each with the same probability.
func leastLoaded(all []candidate) candidate {
	best, ties := all[0], 1
	for _, c := range all[1:] {
		switch {
		case c.load < best.load:
			best, ties = c, 1
		case c.load == best.load:
			if ties++; rand.N(ties) == 0 {
				best = c
			}
		}
	}
	return best
}
