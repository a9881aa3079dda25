package discovery

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kith-go/kith/peers"
)

// maxSet limits the set of nodes that form the first peers list, unless more nodes are expected.
// Further nodes would not vote, and can join.
const maxSet = 5

// Report describes an empty node to the others.
type Report struct {
	// Self is the node's entry for the peers list. The PID may be 0, and the host is missing before
	// its first round.
	Self *peers.Peer `json:"self"`
	// Observer means that the node does not count toward the expected number.
	Observer bool `json:"observer,omitempty"`
	Expect   int  `json:"expect,omitempty"`
	// Found has the sorted names of the nodes that this node found in its last round, including its
	// own name. It is nil if an address was silent.
	Found []string `json:"found,omitempty"`
	// Set has the sorted names of the set that this node has recorded.
	Set []string `json:"set,omitempty"`
	// PIDs maps names to PIDs, once the node has started with a list.
	PIDs map[string]uint32 `json:"pids,omitempty"`
}

// ReportOf returns the report of a node that has started with a list.
func ReportOf(self *peers.Peer, list *peers.Peers) Report {
	r := Report{Self: self, Set: SetOf(list), PIDs: make(map[string]uint32)}
	for _, p := range list.Sorted() {
		r.PIDs[p.Name] = p.PID
	}
	return r
}

// SetOf returns the sorted names in a list, nil for a nil list.
func SetOf(list *peers.Peers) (names []string) {
	for _, p := range list.Sorted() {
		names = append(names, p.Name)
	}
	slices.Sort(names)
	return names
}

// reports maps names to their reports, from a round in which every address answered. It includes
// this node's report, and no reports of observers.
type reports map[string]Report

func (r reports) names() []string { return slices.Sorted(maps.Keys(r)) }

// decide returns the set that the node called self should record or, if it has already recorded the
// set, should start with. If there is no such set yet, it returns what the node waits for. It has
// no side effects.
func (r reports) decide(self string) (set, waits []string) {
	own := r[self]
	if own.Set != nil {
		return unless(r.missing(own.Set, len(own.Set)), own.Set)
	}

	for _, name := range r.names() {
		begun := r[name].Set
		switch place := slices.Index(begun, self); {
		case begun == nil:
		case place < 0 || len(begun) < own.Expect:
			waits = append(waits, fmt.Sprintf("%s forms a cluster of %s", name, join(begun)))
		case len(r.missing(begun, place)) > 0:
			waits = append(waits, r.missing(begun, place)...)
		default:
			return begun, nil
		}
	}
	if len(waits) > 0 {
		return nil, waits
	}
	return unless(r.objections(self), r.names()[:min(len(r), max(maxSet, own.Expect))])
}

func unless(waits, set []string) (_, _ []string) {
	if len(waits) > 0 {
		return nil, waits
	}
	return set, nil
}

// missing describes the nodes of a set that are absent or have recorded another set. It also
// describes nodes among the first n that have recorded no set yet.
func (r reports) missing(set []string, n int) (waits []string) {
	for i, name := range set {
		switch other, found := r[name]; {
		case !found:
			waits = append(waits, fmt.Sprintf("%s is at no address to join: start it or, if no cluster has formed, "+
				"remove the state directories of %s", name, join(set)))
		case other.Set != nil && !slices.Equal(other.Set, set):
			waits = append(waits, fmt.Sprintf("%s forms a cluster of %s", name, join(other.Set)))
		case other.Set == nil && i < n:
			waits = append(waits, name+" has not recorded the list yet")
		}
	}
	return waits
}

// objections returns the reasons why the node called self may not be the first to record a set.
func (r reports) objections(self string) (waits []string) {
	names, expect := r.names(), r[self].Expect
	if len(names) < expect {
		return []string{fmt.Sprintf("Config.Join (--join) leads to %d of %d expected nodes", len(names), expect)}
	}

	for _, name := range names {
		switch other := r[name]; {
		case other.Expect != expect:
			waits = append(waits, fmt.Sprintf("%s expects %d nodes: give all the same Config.Expect (--expect)", name, other.Expect))
		case other.Found == nil:
			waits = append(waits, name+" waits for one of its addresses to join")
		case !slices.Equal(other.Found, names):
			waits = append(waits, fmt.Sprintf("%s has found %s", name, join(other.Found)))
		}
	}
	if len(waits) == 0 && names[0] != self {
		return []string{names[0] + " has not recorded the list yet"}
	}
	return waits
}

// list returns the present entries of a set. An entry without a PID gets its PID from the list of a
// node that has already started, or else the lowest free PID.
func (r reports) list(set []string) (*peers.Peers, error) {
	list, taken := new(peers.Peers), map[uint32]bool{0: true}
	for _, name := range set {
		p := r[name].Self.Clone()
		for _, other := range set {
			p.PID = cmp.Or(p.PID, r[other].PIDs[name])
		}
		list.Peers, taken[p.PID] = append(list.Peers, p), true
	}

	for _, p := range list.Peers {
		if p.PID != 0 {
			continue
		}
		for taken[p.PID] {
			p.PID++
		}
		taken[p.PID] = true
	}
	return list, list.Validate()
}

func join(names []string) string { return strings.Join(names, ", ") }
