package bootstrap

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/kith-go/kith/internal/mutation"
)

// A rival is a node without state that can form a cluster without this node, because it has a
// different peers list. A node finds rivals at its addresses to join, and in the reports of other
// nodes without state. It remembers every rival that could still form a cluster, and forms a
// cluster itself only if all rivals wait for it (S1).

// rivalry is what the answers of a round say about the rivals.
type rivalry struct {
	// rivals has the addresses, by name, of the nodes that are or may be rivals. The next round asks them.
	rivals map[string]string
	// waits lists the rivals that keep this node from forming a cluster.
	waits []Wait
}

// hasRivals reports whether this node looks for rivals. Only a coordinator does, because the other
// voters of its list wait for it. With an override, the coordinator ignores rivals.
func (r round) hasRivals() bool {
	return r.plan.coordinator().Name == r.id.Name && len(r.plan.Override) == 0 && !mutation.Bug(mutation.IgnoreRivals)
}

// weighRivals judges the answers of a round. It has no effects.
func (r round) weighRivals() rivalry {
	if !r.hasRivals() {
		return rivalry{}
	}

	answers := make(map[string]report)
	for _, a := range r.answers() {
		if _, taken := answers[a.Name]; !taken {
			answers[a.Name] = a.report
		}
	}

	candidates := make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(r.rivals)) {
		for _, e := range answers[name].Rivals {
			candidates[e.Name] = e.Addr
		}
	}
	maps.Copy(candidates, r.rivals) // this node's own addresses win

	v, errs := rivalry{rivals: make(map[string]string)}, r.failures()
	for _, name := range slices.Sorted(maps.Keys(candidates)) {
		rep, answered := answers[name]
		if r.plan.requires(name) || answered && !r.isRival(rep) {
			continue
		}
		v.rivals[name] = candidates[name]

		_, asked := r.rivals[name]
		switch {
		case !asked:
			v.waits = append(v.waits, Wait{name, "not asked yet"})
		case !answered:
			v.waits = append(v.waits, Wait{name, fmt.Sprintf("not answering: %v; it was about to form a cluster: start it or, if it is gone, "+
				"name the voters of one peers list with Config.BootstrapVoters (--bootstrap-voters)", errs[name])})
		case !r.waitsForThisNode(rep):
			v.waits = append(v.waits, Wait{name, "goes first, with another peers list; its status says what it waits for"})
		}
	}
	return v
}

// isRival reports whether the sender of rep can form a cluster that this node could join, and needs
// no promise of this node for it.
func (r round) isRival(rep report) bool {
	return rep.Record == nil && !rep.Failed && !rep.Volatile &&
		rep.Plan.coordinator().Name == rep.Name && !rep.Plan.requires(r.id.Name)
}

// waitsForThisNode reports whether a rival knows this node as a rival, and ranks after it. The
// rival ranks after this node if it has a shorter list. Ties go to the lower PID, and then to the
// name that sorts first.
func (r round) waitsForThisNode(rival report) bool {
	own, other := r.plan.coordinator(), rival.Plan.coordinator()
	order := cmp.Or(
		cmp.Compare(len(rival.Plan.Peers), len(r.plan.Peers)),
		cmp.Compare(own.PID, other.PID),
		cmp.Compare(own.Name, other.Name),
	)
	return order < 0 && slices.ContainsFunc(rival.Rivals, func(e Entry) bool { return e.Name == r.id.Name })
}

// reportRivals returns the nodes for Rivals in this node's report. A coordinator returns its rivals
// if it is free (Identity.free). Any other node returns its coordinator. mu is held.
func (b *Bootstrapper) reportRivals(view View) (all []Entry) {
	if first := b.plan.coordinator().Name; first != b.cfg.Name {
		return []Entry{{first, view.address(first)}}
	}
	if !b.id.free() {
		return nil
	}

	for _, name := range slices.Sorted(maps.Keys(b.rivals)) {
		all = append(all, Entry{name, b.rivals[name]})
	}
	return all
}
