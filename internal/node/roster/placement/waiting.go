package placement

import (
	"slices"
	"time"
)

// waitingTime is how long a request is remembered. Its node repeats it every few seconds.
const waitingTime = 30 * time.Second

// Waiting stores each node's latest request for an occupied address. The zero value is ready to
// use.
type Waiting struct {
	moves []move
}

type move struct {
	Request
	occupant string
	asked    time.Time
}

func (m move) expired(now time.Time) bool { return now.Sub(m.asked) > waitingTime }

// Record must be called for every decision, even if the decision still needs a probe: the other
// node of a swap may send its request during that probe.
func (w *Waiting) Record(d Decision, now time.Time) {
	renames := d.own != nil && d.Request.Rename != ""
	waits := (d.Verdict == Wait || d.Verdict == Swap) && !renames

	if waits || d.Verdict == Stay {
		w.moves = slices.DeleteFunc(w.moves, func(m move) bool { return m.Name == d.Request.Name || m.expired(now) })
	}
	if waits {
		w.moves = append(w.moves, move{d.Request, d.occupant.Name, now})
	}
}

// Requests returns the waiting requests, in a new slice.
func (w *Waiting) Requests(now time.Time) (all []Request) {
	for _, m := range w.moves {
		if !m.expired(now) {
			all = append(all, m.Request)
		}
	}
	return all
}

// For reports whether a request waits for the address of the entry with this name.
func (w *Waiting) For(occupant string, now time.Time) bool {
	return slices.ContainsFunc(w.moves, func(m move) bool { return m.occupant == occupant && !m.expired(now) })
}
