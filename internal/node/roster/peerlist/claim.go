package peerlist

import (
	"maps"
	"slices"
)

// A starting node needs no majority for its own entry: it claims the entry (Report.Claim).

// isBacked reports whether any voter's list has the peer with this PID, address, ports and zone
// (see placeOf).
func (r *ruling) isBacked(name, place string) bool {
	return slices.ContainsFunc(r.voters, func(voter string) bool { return r.listOf(voter)[name].place() == place })
}

// reviewClaims keeps the claims (Report.Claim) that are still in the cluster's list, and that the
// count has not confirmed. If no voter's list has a claimed entry any more, the claim becomes the
// last count of that entry. The majority's version then differs from the last count, and so
// replaces the entry.
func (r *ruling) reviewClaims() {
	undecided := r.count.Counted == nil || slices.ContainsFunc(r.voters, r.isSilent)
	for name, hash := range r.last.Claimed {
		switch place := placeOf(hash); {
		case place != r.listed[name].place() || place == placeOf(r.count.Counted[name]):
		case undecided || r.isBacked(name, place):
			r.count.Claimed[name] = hash
		default:
			r.count.Counted[name] = hash
		}
	}
}

// applyClaims lists each starting node at the address where it runs, if at least one voter's list
// has that entry, or the restored list had. A node that was removed cannot return in this way.
func (r *ruling) applyClaims() {
	for _, name := range slices.Sorted(maps.Keys(r.reports)) {
		report := r.reports[name]
		if report.Claim == nil || sameEndpoint(r.listed[name].peer, report.Claim) {
			continue
		}
		claim, restored := peerEntry(report.Claim), r.count.Restored[name] == report.Claim.ControlEndpoint()
		if !restored && !r.isBacked(name, claim.place()) {
			continue
		}

		changes, moves, belongs := entries{name: claim}, r.listed[name].peer != nil, false
		own := entriesOf(report.List)
		for other, e := range r.listed {
			switch {
			case other == name || e.peer == nil:
			case renames(e.peer, claim.peer):
				changes[other], moves = entry{}, true
			case restored && collide(e.peer, claim.peer) && slices.Contains(r.nonmembers, other) && !r.runs(other):
				changes[other] = entry{}
			case own[other].place() == e.place():
				belongs = true // to this cluster, and not to another one at a reused address
			}
		}

		if next := r.listed.with(changes); (moves || report.New && belongs) && next.list().Validate() == nil {
			r.setList(next)
			if !restored { // a restored entry lasts like a command
				r.count.Claimed[name] = claim.hash
			}
		}
	}
}
