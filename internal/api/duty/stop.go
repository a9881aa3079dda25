package duty

// ReportStop says that the program has begun to stop its node. awaited returns the work that the stop
// now waits for, and must not block. A later call replaces it.
func (h *Host) ReportStop(awaited func() []string) { h.awaited.Store(&awaited) }

// Awaited returns the work that the program's stop waits for, and false before ReportStop.
func (h *Host) Awaited() (work []string, stopping bool) {
	if awaited := h.awaited.Load(); awaited != nil {
		return (*awaited)(), true
	}
	return nil, false
}
