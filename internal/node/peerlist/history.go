package peerlist

import (
	"maps"
	"slices"
	"sync"

	"github.com/kith-go/kith/peers"
)

// history is what has become of the agreed list while an edit was pending.
type history struct {
	self     string                  // this node, whose own entry says where it runs
	from, to uint64                  // revisions; from is 0 if it is unknown
	lists    map[uint64]*peers.Peers // by revision; some may be missing
}

// version is the agreed list at one revision, as entries returns it.
type version struct {
	revision uint64
	entries  map[string]string
}

// versions returns the lists, the oldest first.
func (h history) versions() (all []version) {
	for _, revision := range slices.Sorted(maps.Keys(h.lists)) {
		all = append(all, version{revision, entries(h.lists[revision])})
	}
	return all
}

// changed reports whether an entry has gone from one value to another, and else whether that is certain.
func (h history) changed(versions []version, name, before, after string) (found, certain bool) {
	previous, known := before, uint64(0)
	for _, v := range versions {
		value := v.entries[name]
		if v.revision > h.from && v.revision <= h.to {
			found = found || previous == before && value == after
			known++
		}
		previous = value
	}
	return found, found || known == h.to-h.from
}

// withoutUndone returns a base that contains the edits which the cluster has had and has undone
// since, so that they do not apply a second time (S18). It also returns those of them that this
// node cannot tell from a new edit, to be reported: another node has made them, or a gap in the
// history hides whether the cluster has had them. proposed is the content that it has
// proposed at the revision h.from, nil if there is none.
func (h history) withoutUndone(base, proposed, edited, agreed *peers.Peers) (*peers.Peers, []Conflict) {
	if h.from == 0 || h.from >= h.to {
		return base, nil
	}

	before, sent, mine, now := entries(base), entries(proposed), entries(edited), entries(agreed)
	next, versions := maps.Clone(before), sync.OnceValue(h.versions)
	var doubtful []Conflict
	for _, name := range allNames(before, mine) {
		if informational(name) || before[name] == mine[name] || before[name] != now[name] {
			continue
		}

		own := proposed != nil && sent[name] == mine[name]
		found, certain := h.changed(versions(), name, before[name], mine[name])
		if !found && (certain || name == h.self && mine[name] != "") {
			continue
		}
		if !found || !own {
			doubtful = append(doubtful, Conflict{Entry: name, Before: before[name], Edited: mine[name], Agreed: now[name], Undone: true})
		}
		if delete(next, name); mine[name] != "" {
			next[name] = mine[name]
		}
	}
	return fromEntries(next), doubtful
}
