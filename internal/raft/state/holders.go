package state

// holders describes the slots at the head of a queue that hold, so that a change need not read them
// all. It is derived from the slots, so snapshots omit it. A slot that holds keeps holding until it
// is removed, because no slot is inserted before it.
type holders struct {
	count int
	limit uint64 // the lowest of their limits, if count is not 0
	tied  int    // how many of them have that limit
}

// admits reports whether a slot with this limit holds if it follows the holders directly.
func (h holders) admits(limit uint64) bool {
	return limit == 0 || h.count == 0 || uint64(h.count) < min(h.limit, limit)
}

func (h *holders) add(s *Slot) {
	if h.count == 0 || s.Limit < h.limit {
		h.limit, h.tied = s.Limit, 0
	}
	if s.Limit == h.limit {
		h.tied++
	}
	h.count++
}

// remove forgets a holder. Call extend after the last removal.
func (h *holders) remove(s *Slot) {
	if s.Limit == h.limit {
		h.tied--
	}
	h.count--
}

// extend adds the slots that hold after a change of the queue. It reads the former holders only if
// all holders with the lowest limit are gone.
func (h *holders) extend(slots []*Slot) {
	if h.tied == 0 {
		*h = holders{}
	}
	for h.count < len(slots) && h.admits(slots[h.count].Limit) {
		h.add(slots[h.count])
	}
}
