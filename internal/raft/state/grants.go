package state

// LastGrant returns the revision at which a slot of the session last began to hold, became the
// first of a group without a limit, or was revoked. Other nodes wait until the session's owner acts
// on that (S21). It returns 0 if there is no such revision or session.
//
// No command depends on this value, and snapshots omit it. After Restore, it is the revision of the
// last change of any queue in which one of the session's slots holds.
func (m *Machine) LastGrant(session uint64) uint64 {
	if s, ok := m.sessions.Get(session); ok {
		return s.lastGrant
	}
	return 0
}

// leading returns how many slots hold, or 1 for a group without a limit that has members.
func (q Queue) leading() int {
	if len(q.Slots) > 0 && q.Slots[0].Limit == 0 {
		return 1
	}
	return q.Holding()
}

// stampGrants sets Granted in the slots that began to hold with the last change of q.
func (m *Machine) stampGrants(q *queue) {
	for i := q.granted; i < q.leading(); i++ {
		granted := *q.Slots[i]
		granted.Granted = m.time
		q.Slots[i] = &granted
	}
}

// noteGrants records the slots that began to hold with the last change of q.
func (m *Machine) noteGrants(q *queue) {
	holding := q.leading()
	for i := q.granted; i < holding; i++ {
		m.noteGrant(q.Slots[i], q.Revision)
	}
	q.granted = holding
}

func (m *Machine) noteGrant(slot *Slot, revision uint64) {
	if s, ok := m.sessions.Get(slot.Session); ok {
		s.lastGrant = max(s.lastGrant, revision)
	}
}
