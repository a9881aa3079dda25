package peerlist

import (
	"maps"
	"slices"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state"
)

// A machine that is rebuilt from an old image gets an old list, long after all lists have had a change.
// A restart can make a few such machines most of the voters. So the count remembers the version that each
// change has replaced, and an entry returns to that version only if most members have it.
// A new entry has replaced nothing, so its removal is an ordinary edit. The veto and the waits protect it.

// maxFormer is how many changes the count remembers.
const maxFormer = 64

// noteFormer remembers the versions that this decision has replaced in the count.
func (r *ruling) noteFormer() {
	former := r.count.Former
	for _, name := range slices.Sorted(maps.Keys(r.last.Counted)) {
		if was := placeOf(r.last.Counted[name]); was != placeOf(r.count.Counted[name]) {
			former = slices.DeleteFunc(former, func(f state.FormerEntry) bool { return f.Name == name })
			former = append(former, state.FormerEntry{Name: name, Place: was})
		}
	}
	r.count.Former = former[max(0, len(former)-maxFormer):]
}

// minorityReverts reports whether most voters have the former version of an entry, but at most half of the
// members do. It adds those members to the witnesses.
func (r *ruling) minorityReverts(name string, majority entries) bool {
	place := majority[name].place()
	if !slices.Contains(r.last.Former, state.FormerEntry{Name: name, Place: place}) || mutation.Bug(mutation.VotesUndo) {
		return false
	}
	if r.listed[name].peer != nil {
		r.witnesses = append(r.witnesses, name) // it has a veto, also if it is not watched
	}

	var reverted, others, stopped int
	for _, w := range r.watched() {
		r.witnesses = append(r.witnesses, w.node)
		switch {
		case slices.Contains(r.nonmembers, w.node):
		case w.entries != nil && w.entries[name].place() == place:
			reverted++
		case w.leaves(name, majority):
		case r.runs(w.node):
			others++
		case r.mayHaveList(w):
			stopped = 1 // a deploy stops one machine at a time, and lost machines must not block an edit
		}
	}
	return reverted <= others+stopped
}
