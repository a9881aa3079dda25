package queue

// Compared returns how often the watch of the slot's queue has compared a slot with the state.
func (s *Slot) Compared() uint64 {
	s.watch.mu.Lock()
	defer s.watch.mu.Unlock()
	return s.watch.compared
}
