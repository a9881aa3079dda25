package peerlist

import (
	"fmt"
	"maps"
	"slices"

	"github.com/kith-go/kith/internal/phrase"
)

// suspects returns the entries in which the server's answer may be older than the agreed list, sorted.
func (f facts) suspects() []string {
	return filter(slices.Sorted(maps.Keys(f.server)), func(name string) bool { return f.server[name].age != fresh })
}

// witnesses returns the nodes whose answers count for these entries: the voters, and the peers themselves.
func (f facts) witnesses(names ...string) []string {
	listed := ByName(f.agreed)
	return sortedSet(f.allVoters(), filter(names, func(name string) bool { return listed[name] != nil }))
}

// heldSuspects returns the entries that must wait because of these suspects, and decision.blocked.
func (f facts) heldSuspects(suspects []string) (held []string, blocked string) {
	for _, name := range suspects {
		confirming, outvoted := f.outvoted(name)
		if f.opinions != nil && !outvoted {
			continue
		}

		held = append(held, name)
		held = append(held, f.formerName(name)...)
		if outvoted && f.server[name].overdue() {
			blocked = fmt.Sprintf("the server's answers here differ in %s from its answers to %s: "+
				"make all its backends and caches give the same list", name, phrase.List(confirming))
		}
	}
	return held, blocked
}

// outvoted returns the witnesses whose answers confirm the agreed entry, and whether that entry stays.
//
// One of them outweighs any number of answers that have not changed, because a cache may serve
// several nodes. A restored entry may be a rollback on the server, which one cache must not hold
// up, so it takes a majority.
func (f facts) outvoted(name string) (confirming []string, stays bool) {
	differing := 0
	for _, witness := range f.witnesses(name) {
		switch o := f.opinions[witness]; {
		case o == nil || !o.Compared:
		case slices.Contains(o.Differs, name):
			differing++
		default:
			confirming = append(confirming, witness)
		}
	}

	if f.server[name].age == restored {
		return confirming, len(confirming) > differing
	}
	return confirming, len(confirming) > 0
}

// formerName returns the former name of an entry, if the wanted list renames it.
func (f facts) formerName(name string) (former []string) {
	want := ByName(f.wanted)[name]
	for _, p := range f.agreed.Diff(f.wanted).Removed {
		if want != nil && renames(p, want) {
			former = append(former, p.Name)
		}
	}
	return former
}
