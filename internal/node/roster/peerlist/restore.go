package peerlist

import "slices"

// After a restore or recovery, one node is the only voter, so its list alone is the majority. That
// list may describe new machines, or it may be outdated, and the two cases look the same. So the list
// applies, but each restored peer that it drops or moves may return to its former address.

// reviewRestored records the restored peers that the only voter's list drops or moves, and forgets
// those that have returned.
func (r *ruling) reviewRestored(majority entries) {
	for name, restored := range entriesOf(r.restored) {
		listed := r.listed[name].place()
		if e, decided := majority[name]; decided && e.place() != listed && restored.place() == listed && slices.Contains(r.nonmembers, name) {
			r.count.Restored[name] = restored.peer.ControlEndpoint()
		}
	}

	for name := range r.count.Restored {
		listed, report := r.listed[name].peer, r.reports[name]
		own, _ := report.List.Get(name)
		if listed != nil && !slices.Contains(r.nonmembers, name) && (report.None || sameEndpoint(own, listed)) {
			delete(r.count.Restored, name)
		}
	}
}

// hasJoinedAgain reports whether a restored peer runs without a list. Such a peer was added by a join,
// so the lists that omit it have not changed.
func (r *ruling) hasJoinedAgain(name string) bool {
	_, err := r.restored.Get(name)
	return err == nil && r.reports[name].None
}
