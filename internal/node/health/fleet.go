package health

import (
	"fmt"
	"slices"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// SmallCluster is the size of the largest cluster in which all nodes are examined. In a larger
// cluster, that would open a connection between every pair of nodes.
const SmallCluster = 9

// maxTroubled limits how many missing or unreachable nodes a node examines in addition.
const maxTroubled = 16

// Fleet is what a node knows about the others.
type Fleet struct {
	List    *peers.Peers
	Members []membership.Member
	// Voters are the names of the voters.
	Voters []string
	// Registered are the observers in the replicated state.
	Registered []kithtype.ConsensusObserver
}

// Voters returns the names of the voters in s, which may be nil.
func Voters(s *kithtype.ConsensusStatus) (names []string) {
	if s == nil {
		return nil
	}

	for _, m := range s.Members {
		if m.Voter {
			names = append(names, m.Name)
		}
	}
	return names
}

// Examined returns the listed peers that a node examines, sorted by PID: the voters, the first
// [SmallCluster] of the list, and some of those that are missing or unreachable.
func (f Fleet) Examined() (names []string) {
	well := make(map[string]bool, len(f.Members))
	for _, m := range f.Members {
		well[m.Name] = m.Status == membership.StatusAlive && !m.Unreachable
	}

	troubled := 0
	for i, p := range f.List.Sorted() {
		switch {
		case i < SmallCluster || slices.Contains(f.Voters, p.Name):
		case !well[p.Name] && troubled < maxTroubled:
			troubled++
		default:
			continue
		}
		names = append(names, p.Name)
	}
	return names
}

// Tried returns the nodes whose ports a node probes: the result of [Fleet.Examined], plus the
// observers if the cluster is small.
func (f Fleet) Tried() []string {
	names := f.Examined()
	if observers := f.Observers(); len(names)+len(observers) <= SmallCluster {
		names = append(names, observers...)
	}
	return names
}

// Untried returns the additional observers that the node which collects the checkups probes. These
// are some of the registered observers that are not alive and, if all is true, all live observers.
// The result excludes the nodes in [Fleet.Tried].
func (f Fleet) Untried(all bool) (names []string) {
	alive, tried := f.Observers(), f.Tried()
	for _, o := range f.Registered {
		if !slices.Contains(alive, o.Name) && !slices.Contains(names, o.Name) && len(names) < maxTroubled {
			names = append(names, o.Name)
		}
	}

	if all {
		names = append(names, alive...)
	}
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(tried, name) })
}

// Asked returns the nodes that are asked for their checkups or events: this node, the result of
// [Fleet.Examined], and the observers if the cluster is small. If all is true, it returns every
// listed peer and every observer.
func (f Fleet) Asked(self string, all bool) []string {
	names := f.Examined()
	if all {
		names = nil
		for _, p := range f.List.Sorted() {
			names = append(names, p.Name)
		}
	}

	if observers := f.Observers(); all || len(names)+len(observers) <= SmallCluster {
		names = append(names, observers...)
	}
	if !slices.Contains(names, self) {
		names = append(names, self)
	}
	return names
}

// Observers returns the names of the observers that are alive.
func (f Fleet) Observers() (names []string) {
	for _, m := range f.Members {
		if m.Observer && m.Status == membership.StatusAlive {
			names = append(names, m.Name)
		}
	}
	return names
}

// SplitObservers separates the names of observers from those of other nodes.
func (f Fleet) SplitObservers(names []string) (others, observers []string) {
	known := f.Observers()
	for _, name := range names {
		if slices.Contains(known, name) {
			observers = append(observers, name)
		} else {
			others = append(others, name)
		}
	}
	return others, observers
}

// Coverage is how much of a cluster was examined.
type Coverage struct {
	Listed, Observers, Asked int
	SilentObservers          []string
}

// coverage reports how much of the cluster was examined. It reports nothing if there are no
// observers and all nodes were asked. An observer that has not answered is not a problem by itself,
// because it may have just stopped. If it is running, the findings about connections say more.
func (d *diagnosis) coverage(c Coverage) {
	skipped := c.Listed + c.Observers - c.Asked
	if c.Observers == 0 && skipped <= 0 {
		return
	}

	text := phrase.Count(c.Listed, "listed node")
	if c.Observers > 0 {
		text += " and " + phrase.Count(c.Observers, "observer")
	}
	if skipped > 0 {
		text += fmt.Sprintf("; %d of them were not asked: `kith doctor --all` asks all", skipped)
	}
	if len(c.SilentObservers) > 0 {
		text += "; observers that have just gone, or receive no messages: " + phrase.Some(c.SilentObservers)
	}
	d.fine(aboutFleet, "%s", text)
}

// stillRunning returns the observers that have answered a probe on both ports. So they have
// not just stopped, and they carry messages.
func (d *diagnosis) stillRunning(observers []string) (running []string) {
	for _, n := range d.nodes {
		for _, p := range n.Peers {
			if slices.Contains(observers, p.Name) && Answers(p.Control) && Answers(p.Messages) && !slices.Contains(running, p.Name) {
				running = append(running, p.Name)
			}
		}
	}
	return running
}

// untried reports the listed peers that are missing or silent, and whose ports no node has probed.
func (d *diagnosis) untried(silent []string) {
	tried := make(map[string]bool)
	for _, n := range d.nodes {
		tried[n.Status.Name] = true
		for _, p := range n.Peers {
			tried[p.Name] = true
		}
	}

	names := slices.Clone(silent)
	for _, n := range d.nodes {
		for _, m := range n.Status.Missing {
			names = append(names, m.Name)
		}
	}

	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return tried[name] })
	if len(names) > 0 {
		d.add(peerMissing, "", "further listed peers do not answer").
			blame(names...).
			because(phrase.Some(names)).
			remedy("list them with").run("kith status --all")
	}
}

// partial reports whether some running nodes have sent no checkup, or have not probed each other.
func (d *diagnosis) partial() bool {
	return slices.ContainsFunc(d.nodes, func(n Report) bool { return n.Status.Alive > len(n.Peers)+1 })
}
