package peerlist

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/peers"
)

// The voters change with every restart and removal, so outdated lists can become the majority
// although no list was edited. After each change of an entry, the count therefore records the version
// in each member's list, until all of these lists have had the change. That record is a contest
// (state.Contest). While it lasts, only edits can replace the entry.

// maxWatched is how many peers, apart from the voters, have their lists recorded. It bounds the
// questions of a count and the size of its key. The lowest PIDs are chosen, as for votes.
const maxWatched = 16

// maxContestBytes bounds all contests together. A change of every entry begins a contest for each, and
// none ends while a member stays down. The count must fit twice into one value, and into the reserve of
// a full quota.
const maxContestBytes = 128 << 10

// Overrule returns count with a note that a command is about to replace the list before by after. It
// returns false if the command needs no note. The note keeps a late count from undoing the command.
func Overrule(count state.ListCount, before, after *peers.Peers) (_ state.ListCount, noted bool) {
	from, to := entriesOf(before), entriesOf(after)
	notes := make(map[string]string)
	maps.Copy(notes, count.Commanded)
	for name := range from.with(to) {
		if from[name].place() != to[name].place() {
			notes[name], noted = to[name].place(), true
		}
	}
	count.Commanded = notes
	return count, noted
}

// reviewCommands begins a contest for each noted command that has taken effect.
func (r *ruling) reviewCommands() {
	for name, place := range r.last.Commanded {
		if place == r.listed[name].place() && !mutation.Bug(mutation.LateCountUndoes) {
			r.count.Contested[name] = state.Contest{Command: true}
			delete(r.count.Commanded, name)
			delete(r.count.Restored, name)
		}
	}
}

// version returns the part of an entry's hash that a contest is about.
func version(c state.Contest, e entry) string {
	if c.Exact {
		return e.hash
	}
	return e.place()
}

// watchedList is the own list of a peer.
type watchedList struct {
	name    string  // in the cluster's list
	node    string  // the name that its node runs with, which differs from a rename until the restart
	entries entries // nil if the list is unknown
}

// recorded returns the version that a contest has for this list.
func (w watchedList) recorded(c state.Contest) (version string, ok bool) {
	if version, ok = c.Lists[w.name]; !ok {
		version, ok = c.Lists[w.node]
	}
	return version, ok
}

// leaves reports whether the majority omits this list's peer, or whether the peer's entry is the one that
// changes. Such a list may never be edited again.
func (w watchedList) leaves(changing string, majority entries) bool {
	own, decided := majority[w.name]
	return w.name == changing || decided && own.hash == ""
}

// watched returns the lists that contests record. Nodes without a list are left out.
func (r *ruling) watched() (all []watchedList) {
	nodes := make(map[string]string)
	for node, name := range r.renamed {
		nodes[name] = node
	}

	for i, p := range r.listed.list().Peers {
		w := watchedList{name: p.Name, node: p.Name}
		if node := nodes[p.Name]; node != "" && !r.runs(p.Name) {
			w.node = node
		}
		if r.reports[w.node].None || i >= maxWatched && !slices.Contains(r.voters, w.node) {
			continue
		}
		if !r.isSilent(w.node) {
			w.entries = r.listOf(w.node)
		}
		all = append(all, w)
	}
	return all
}

// support is what the members' lists say about the majority's version of a contested entry.
type support struct {
	edits, voterEdits int // the lists that were edited to have that version
	// upheld counts the lists that have the cluster's version, or had it when they were last seen.
	// Those of peers that the majority omits or replaces count in upheldByLeavers instead.
	upheld, upheldByLeavers int
}

func (r *ruling) supportFor(name string, majority entries, lists []watchedList) (s support) {
	c := r.count.Contested[name]
	listed, proposed := version(c, r.listed[name]), version(c, majority[name])

	for _, w := range lists {
		before, seen := w.recorded(c)
		now := before
		if w.entries != nil {
			now = version(c, w.entries[name])
		}

		switch {
		case w.entries == nil && !seen:
		case now == listed && w.leaves(name, majority):
			s.upheldByLeavers++
		case now == listed:
			s.upheld++
		case now == proposed && seen && now != before:
			if s.edits++; slices.Contains(r.voters, w.node) {
				s.voterEdits++
			}
		}
	}
	return s
}

// isOutdated reports whether the majority has another version of an entry only because its lists lack
// the last change. late means that the change is a command which no list has, so these lists precede it.
func (r *ruling) isOutdated(name string, majority entries, lists []watchedList) (outdated, late bool) {
	c, contested := r.count.Contested[name]
	if !contested || version(c, majority[name]) == version(c, r.listed[name]) || mutation.Bug(mutation.VotesUndo) {
		return false, false
	}
	if c.Exact && majority[name].place() != r.listed[name].place() { // the lists that agree on it may differ in descriptions
		return false, false
	}

	switch s := r.supportFor(name, majority, lists); {
	case 2*s.voterEdits > r.seats:
		return false, false
	case s.edits > 0: // a peer that is to leave may never be edited again
		return s.upheld > 0, false
	default:
		upheld := s.upheld+s.upheldByLeavers > 0
		return upheld || c.Command, !upheld && c.Command
	}
}

// reviewContests begins a contest for each entry that this decision has changed, records the lists, and
// ends the contests whose change all lists have had.
func (r *ruling) reviewContests() {
	if r.count.Counted == nil {
		clear(r.count.Contested)
		if r.hasLists() || len(r.pending.Awaited) > 0 { // the first count will begin the commands' contests
			maps.Copy(r.count.Commanded, r.last.Commanded)
		}
		return
	}

	before := entriesOf(r.agreed)
	counted := r.last.Counted
	if counted == nil {
		counted = before.hashes()
	}
	names := merged(before, r.listed).hashes()
	maps.Copy(names, counted)
	maps.Copy(names, r.count.Counted)
	for name := range names {
		_, contested := r.count.Contested[name]
		switch was, is := counted[name], r.count.Counted[name]; {
		case before[name].place() != r.listed[name].place():
			r.count.Contested[name] = state.Contest{}
			delete(r.count.Commanded, name) // that command has failed
		case was != is && !contested:
			r.count.Contested[name] = state.Contest{Exact: placeOf(was) == placeOf(is)}
		}
	}
	if len(r.count.Contested) == 0 {
		return
	}

	lists := r.watched()
	for _, w := range lists {
		r.witnesses = append(r.witnesses, w.node)
	}
	for name := range r.count.Contested {
		if c, open := r.recordLists(name, lists); open {
			r.count.Contested[name] = c
		} else {
			delete(r.count.Contested, name)
		}
	}
	r.limitContests()
}

// limitContests ends the contests that exceed maxContestBytes. It first ends those that no known list
// disputes, and then those about descriptions.
func (r *ruling) limitContests() {
	var places, descriptions, undisputed []string
	for _, name := range slices.Sorted(maps.Keys(r.count.Contested)) {
		c := r.count.Contested[name]
		disputes := func(v string) bool { return v != version(c, r.listed[name]) }
		switch {
		case !slices.ContainsFunc(slices.Collect(maps.Values(c.Lists)), disputes):
			undisputed = append(undisputed, name)
		case c.Exact:
			descriptions = append(descriptions, name)
		default:
			places = append(places, name)
		}
	}

	size := 0
	for _, name := range slices.Concat(places, descriptions, undisputed) {
		text, _ := json.Marshal(r.count.Contested[name]) // only text and flags
		if size += len(name) + len(text); size > maxContestBytes {
			delete(r.count.Contested, name)
		}
	}
}

// recordLists returns an entry's contest with the present lists, and whether a list may still lack the
// change.
func (r *ruling) recordLists(name string, lists []watchedList) (_ state.Contest, open bool) {
	last := r.count.Contested[name]
	listed := version(last, r.listed[name])
	next := state.Contest{Exact: last.Exact, Command: last.Command, Lists: make(map[string]string)}

	for _, w := range lists {
		v, seen := w.recorded(last)
		if now := version(last, w.entries[name]); w.entries != nil && (!seen || now == listed) {
			v, seen = now, true
		}
		if seen {
			next.Lists[w.name] = v
		}
		open = open || seen && v != listed || !seen && r.mayHaveList(w)
	}
	return next, open
}

// mayHaveList reports whether a node whose list is unknown is a member that may have one. A stopped
// node that most lists have never had has probably joined without a list.
func (r *ruling) mayHaveList(w watchedList) bool {
	_, err := r.agreed.Get(w.node)
	isMember := err == nil && !slices.Contains(r.nonmembers, w.node) || w.node != w.name
	return isMember && (r.runs(w.node) || r.count.Counted[w.name] != "")
}
