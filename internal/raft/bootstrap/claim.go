package bootstrap

import (
	"fmt"
	"slices"
	"time"
)

// claim is the evidence for one cluster in a round.
type claim struct {
	clusterID string
	members   []Event // answers, by source
	observers []Event // answers
	dials     []Event
}

// claims groups the evidence by cluster. Clusters that have answered come first, ordered by Source.
func (r round) claims() []*claim {
	var all []*claim
	of := func(clusterID string) *claim {
		i := slices.IndexFunc(all, func(c *claim) bool { return c.clusterID == clusterID })
		if i < 0 {
			i, all = len(all), append(all, &claim{clusterID: clusterID})
		}
		return all[i]
	}

	for _, a := range r.answers() {
		if rec := a.report.Record; rec != nil {
			c := of(rec.ClusterID)
			c.members = append(c.members, a)
		} else if view := a.report.View; view != nil && view.Observes != "" {
			c := of(view.Observes)
			c.observers = append(c.observers, a)
		}
	}
	for _, d := range r.evidence.dials {
		c := of(d.ClusterID)
		c.dials = append(c.dials, d)
	}
	return all
}

// source returns the best source of a member's answer, Caller if there is none.
func (c *claim) source() Source {
	if len(c.members) == 0 {
		return Caller
	}
	return c.members[0].Source
}

// witnesses returns the answers that describe the cluster: the members' answers or, if there are
// none, the observers' answers.
func (c *claim) witnesses() []Event {
	if len(c.members) > 0 {
		return c.members
	}
	return c.observers
}

// binds reports whether the cluster certainly has data on disks.
func (c *claim) binds() bool {
	if len(c.members) > 0 {
		return !c.members[0].report.Volatile
	}
	return slices.ContainsFunc(c.dials, Event.binds)
}

// runs reports whether a member has answered, or an observer that has a leader.
func (c *claim) runs() bool {
	return len(c.members) > 0 || slices.ContainsFunc(c.observers, func(a Event) bool { return a.report.View.HasLeader })
}

// entries returns the entries that the cluster's list has or had, as far as its witnesses know.
// complete is true if one witness knows the list's whole history.
func (c *claim) entries() (all []Entry, complete bool) {
	for _, w := range c.witnesses() {
		if view := w.report.View; view != nil {
			all = append(all, view.Listed...)
		}
		if h := w.report.History; h != nil {
			all, complete = append(all, h.Former...), complete || h.Complete
		}
	}
	return all, complete
}

// expects reports whether the cluster looks for this node, or lists it at its address. An observer
// that has a leader is not looking: it only tries the last address of a voter.
func (r round) expects(c *claim) bool {
	self := r.view.address(r.id.Name)
	lists := func(w Event) bool {
		return self != "" && w.report.View != nil && w.report.View.address(r.id.Name) == self
	}
	looks := func(d Event) bool {
		return r.evidence.isRecent(d, r.now) && (d.Kind != ObserverDialed || !c.runs())
	}
	return slices.ContainsFunc(c.witnesses(), lists) || slices.ContainsFunc(c.dials, looks)
}

// twins describes each name that two live nodes use: a member of the cluster, and a node outside
// the cluster that answers at the address in this node's list.
func (r round) twins(c *claim) (all []Wait) {
	for _, m := range c.members {
		twin, live := r.reports[m.Name]
		named := slices.ContainsFunc(all, func(w Wait) bool { return w.Name == m.Name })
		if !live || named || twin.Directory == m.report.Directory || twin.Record.Same(m.report.Record) {
			continue
		}

		other := "no cluster"
		if twin.Record != nil {
			other = "cluster " + twin.Record.ClusterID
		}
		all = append(all, Wait{m.Name, fmt.Sprintf("runs at %s in cluster %s, but this node's list leads to another %s at %s, which belongs to %s",
			m.Addr, c.clusterID, m.Name, r.view.address(m.Name), other)})
	}
	return all
}

// others returns the entries of this node's list without its own.
func (r round) others() []Entry {
	return slices.DeleteFunc(slices.Clone(r.view.Listed), func(e Entry) bool { return e.Name == r.id.Name })
}

// misplaced describes the peers of this node's list whose names the cluster knows, but only at
// other addresses.
func (r round) misplaced(c *claim) (all []Wait) {
	known, _ := c.entries()
	for _, own := range r.others() {
		i := slices.IndexFunc(known, func(e Entry) bool { return e.Name == own.Name })
		if i >= 0 && !slices.Contains(known, own) {
			all = append(all, Wait{own.Name, printable(fmt.Sprintf("is at %s for cluster %s, and at %s in this node's list",
				known[i].Addr, c.clusterID, own.Addr))})
		}
	}
	return all
}

// mismatch is for a cluster whose members do not answer at the addresses in this node's list. It
// describes why this node's list does not look like a present or former list of that cluster, and
// returns nil if the lists match. certain is true if waiting cannot resolve the mismatch.
func (r round) mismatch(c *claim) (why []Wait, certain bool) {
	known, complete := c.entries()
	others, witness := r.others(), c.witnesses()[0]
	unknown := slices.DeleteFunc(slices.Clone(others), func(e Entry) bool { return slices.Contains(known, e) })
	live := slices.ContainsFunc(unknown, func(e Entry) bool { _, ok := r.reports[e.Name]; return ok })
	certain = complete || live && len(known) > 0

	about := func(w Event, format string, args ...any) []Wait {
		return []Wait{{w.Name, fmt.Sprintf("runs at %s in cluster %s, ", w.Addr, c.clusterID) + fmt.Sprintf(format, args...)}}
	}
	if why = r.misplaced(c); len(why) > 0 {
		return why, certain
	}
	if len(others) > 0 && len(unknown) == len(others) {
		first := others[0]
		return about(witness, "but this node's list has %s at %s, and no peer that is known to belong to that cluster", first.Name, first.Addr), certain
	}
	if len(c.members) == 0 && witness.report.View.address(r.id.Name) == "" {
		return about(witness, "which does not list this node"), false
	}

	// Both lists can have the same host names, which resolve differently.
	for _, m := range c.members {
		own := r.view.address(m.Name)
		if own != "" && m.report.View != nil && m.report.View.address(m.Name) == own {
			return about(m, "but does not answer at %s, where this node's list has it", own), false
		}
	}
	return nil, false
}

// doubtTime is how long a node waits for the other peers in its list after a cluster has dialled
// it, if the list might belong to a different cluster but that is not certain.
const doubtTime = 30 * time.Second

// doubt records why a cluster might not be this node's cluster.
type doubt struct {
	why   []Wait
	since time.Time
	// twin means that two live nodes had the same name, which proves that there are two separate
	// sets of nodes.
	twin bool
	// foreign means that the cluster is not this node's, and no longer expects it.
	foreign bool
}

// weigh returns the doubt about a cluster, and false if there is none.
func (r round) weigh(c *claim) (d doubt, doubted bool) {
	d, doubted = r.evidence.doubts[c.clusterID]
	if !doubted {
		d.since = r.now
	}
	if len(c.witnesses()) == 0 { // nothing new
		byMember := func(e Event) bool { return e.Kind != ObserverDialed && r.evidence.isRecent(e, r.now) }
		d.foreign = d.twin && !r.expects(c) || d.foreign && !slices.ContainsFunc(c.dials, byMember)
		return d, doubted
	}

	if !c.runs() && !d.twin { // its observers look for their voters, which may be anywhere by now
		return doubt{}, false
	}

	twins := r.twins(c)
	if c.source() <= Named {
		return doubt{why: twins, since: d.since}, len(twins) > 0
	}
	why, certain := r.mismatch(c)
	if len(why) == 0 {
		return doubt{why: twins, since: d.since, foreign: !r.expects(c)}, len(twins) > 0
	}

	if d.why = why; len(twins) > 0 {
		d.why, d.twin = twins, true
	}
	d.foreign = (d.twin || c.runs()) && !r.expects(c)
	return d, d.foreign || d.twin || certain || r.now.Sub(d.since) < doubtTime
}
