package httpreuse

const MaxWait = maxWait

// Tracked returns how many connections t keeps in memory.
func (t *Transport) Tracked() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.latest)
}
