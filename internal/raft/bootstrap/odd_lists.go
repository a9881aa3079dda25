package bootstrap

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/listdiff"
)

// Nodes with different lists form no cluster. Each of them compares all the lists that it has seen, so
// that they name the same machine as the odd one. That includes the lists of callers, because the odd
// list may lack the nodes that outnumber it.

const (
	// callerTime is how long a caller's list counts. A waiting node calls every maxPause, unless a silent
	// peer delays its round.
	callerTime = 10 * time.Second
	// maxCallerLists bounds the callers whose lists are kept.
	maxCallerLists = 64
	// maxOddLists bounds the lists that a State describes.
	maxOddLists = 5
)

// anotherList is the reason to wait for a peer with another list, until explainLists replaces it.
const anotherList = "has another peers list"

// callerList is the list of a node without a cluster that has called this one.
type callerList struct {
	peers []Peer
	at    time.Time
}

// keepCallerList records the list in a request.
func (b *Bootstrapper) keepCallerList(from report) {
	b.mu.Lock()
	defer b.mu.Unlock()

	maps.DeleteFunc(b.callerLists, func(name string, l callerList) bool { return name == from.Name || time.Since(l.at) > callerTime })
	if from.Record == nil && from.Plan.lists(b.cfg.Name) && len(b.callerLists) < maxCallerLists {
		b.callerLists[from.Name] = callerList{from.Plan.Peers, time.Now()}
	}
}

// keptCallerLists returns a copy of the lists that keepCallerList has recorded.
func (b *Bootstrapper) keptCallerLists() map[string]callerList {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.callerLists)
}

// explainLists replaces the waits for peers with another list by waits for the nodes with odd lists.
func (r round) explainLists(s State) State {
	differs := func(w Wait) bool { return w.Why == anotherList }
	if !slices.ContainsFunc(s.Waiting, differs) {
		return s
	}

	s.OddLists = r.oddLists()
	var waits []Wait
	for _, odd := range s.OddLists {
		waits = append(waits, Wait{odd.Node, "its peers list " + odd.Predicate() + ": " + listdiff.Remedy})
	}
	s.Waiting = append(waits, slices.DeleteFunc(s.Waiting, differs)...)
	return s
}

// oddLists compares each known list with the one that most nodes have. In a tie the longer list is the
// usual one, because tools drop hosts more often than they invent them.
func (r round) oddLists() (odd []listdiff.Odd) {
	lists := make(map[string][]Peer)
	for name, l := range r.callerLists {
		if r.now.Sub(l.at) <= callerTime {
			lists[name] = l.peers
		}
	}
	for name, rep := range r.reports {
		lists[name] = rep.Plan.Peers
	}
	lists[r.id.Name] = r.plan.Peers

	names := slices.Sorted(maps.Keys(lists))
	holders := func(of string) []string {
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !slices.Equal(lists[name], lists[of]) })
	}
	usual := slices.MaxFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(len(holders(a)), len(holders(b))), cmp.Compare(len(lists[a]), len(lists[b])))
	})

	for _, name := range names {
		if difference := listdiff.Describe(fieldsOf(lists[name]), fieldsOf(lists[usual])); difference != "" {
			odd = append(odd, listdiff.Odd{Node: name, Difference: printable(difference), Others: holders(usual)})
		}
	}
	return odd[:min(len(odd), maxOddLists)]
}

func fieldsOf(list []Peer) listdiff.Entries {
	all := make(listdiff.Entries)
	for _, p := range list {
		all[p.Name] = []listdiff.Field{{Key: "pid", Value: fmt.Sprint(p.PID)}}
	}
	return all
}
