package peerlist

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/peers"
)

// facts are what a node knows when it decides on a list.
type facts struct {
	agreed *peers.Peers
	// wanted is the server's answer, or the agreed list with the edits of the file.
	wanted *peers.Peers
	// server has the differences between the two if wanted is a server's answer, and is nil otherwise.
	server differences

	voters []string
	alive  map[string]bool // by gossip
	// opinions has the nodes that were asked, with nil for those that have not answered.
	opinions map[string]*Opinion
}

// decision is the part of a wanted list that applies now.
type decision struct {
	list *peers.Peers
	// waiting are the entries that stay as they are agreed, sorted.
	waiting []string
	// blocked says why they may wait until an operator acts. It is "" if they only wait for further
	// answers of the server.
	blocked string
	// ask are the nodes whose opinions can change the decision.
	ask []string
}

// decide applies the rules that protect a running cluster from a wrong list, of any source (S18):
//
//   - A list that removes most of the voters removes nothing while one of them runs and has its
//     entry in its own list.
//   - A server removes a node that runs when the omission has lasted, on all voters that it answers.
//   - Other differences of a server apply when they are due; see difference.due.
func decide(f facts) decision {
	var d decision
	for name, diff := range f.server {
		if !diff.due() {
			d.waiting = append(d.waiting, name)
		}
	}

	removed := f.removed()
	held, blocked := f.heldRemovals(removed)
	d.waiting, d.blocked = sortedSet(d.waiting, held), blocked
	if len(held) > 0 || len(removed) > 0 && f.opinions != nil {
		d.ask = sortedSet(f.voters, filter(removed, func(name string) bool { return !f.alive[name] }))
	}

	// The other changes may need those that wait, as when an entry takes the PID of a removed one.
	if d.list = withCount(withEntriesOf(f.wanted, f.agreed, d.waiting)); d.list.Validate() != nil {
		d.list, d.waiting = f.agreed, differing(entries(f.agreed), entries(f.wanted))
	}
	return d
}

// heldRemovals returns the removals that must wait, and decision.blocked.
func (f facts) heldRemovals(removed []string) (held []string, blocked string) {
	running := filter(removed, f.mayRun)
	if objecting := f.objectingVoters(removed, running); len(objecting) > 0 {
		return removed, fmt.Sprintf("it removes most of the voters, and waits for %s to stop or to get such a list too: "+
			"correct the list, or confirm it with `kith peers keep %s`", phrase.List(objecting), strings.Join(namesOf(f.wanted), " "))
	}
	if f.server == nil || mutation.Bug(mutation.TrustOneAnswer) {
		return nil, ""
	}

	for _, name := range running {
		dissenting := filter(f.voters, func(voter string) bool { return f.opinions[voter].serverLists(name) })
		if f.server[name].lasts() && f.opinions != nil && len(dissenting) == 0 {
			continue
		}

		held = append(held, name)
		if len(dissenting) > 0 && f.server[name].overdue() {
			blocked = fmt.Sprintf("the server omits %s here, but not in its answers to %s: make all its backends give the same list",
				name, phrase.List(dissenting))
		}
	}
	return held, blocked
}

// objectingVoters returns the removed voters that run and have not agreed, if the list removes most
// of the voters, or most of those that run.
func (f facts) objectingVoters(removed, running []string) []string {
	var lost, runs, runsAndLost int
	var objecting []string
	for _, voter := range f.voters {
		switch {
		case slices.Contains(running, voter):
			lost, runs, runsAndLost = lost+1, runs+1, runsAndLost+1
			if !f.opinions[voter].omits(voter) {
				objecting = append(objecting, voter)
			}
		case slices.Contains(removed, voter):
			lost++
		case f.alive[voter] || f.opinions[voter] != nil:
			runs++
		}
	}

	if 2*lost <= len(f.voters) && 2*runsAndLost <= runs || mutation.Bug(mutation.RemoveMajority) {
		return nil
	}
	return objecting
}

// mayRun reports whether a node may run. It has stopped only if gossip says so and it has not
// answered: gossip alone is wrong for some seconds after a start or a partition.
func (f facts) mayRun(name string) bool {
	opinion, asked := f.opinions[name]
	return f.alive[name] || !asked || opinion != nil
}

// removed returns the peers that the wanted list neither has nor renames.
func (f facts) removed() (names []string) {
	diff := f.agreed.Diff(f.wanted)
	for _, p := range diff.Removed {
		renamed := func(q *peers.Peer) bool { return q.PID == p.PID && q.ControlEndpoint() == p.ControlEndpoint() }
		if !slices.ContainsFunc(diff.Added, renamed) {
			names = append(names, p.Name)
		}
	}
	return names
}

// withEntriesOf returns list with the named entries as other has or lacks them.
func withEntriesOf(list, other *peers.Peers, names []string) *peers.Peers {
	if len(names) == 0 {
		return list
	}

	all, others := entries(list), entries(other)
	for _, name := range names {
		all[name] = others[name]
	}
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	return fromEntries(all)
}

// differing returns the names of the entries in which two lists differ, sorted.
func differing(a, b map[string]string) []string {
	return filter(allNames(a, b), func(name string) bool { return a[name] != b[name] })
}

func namesOf(list *peers.Peers) (names []string) {
	for _, p := range list.Sorted() {
		names = append(names, p.Name)
	}
	return names
}

func filter(names []string, keep func(string) bool) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !keep(name) })
}

func sortedSet(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
