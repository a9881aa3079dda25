package locate

import (
	"slices"

	"github.com/kith-go/kith/peers"
)

// Verdict says whether a list describes a given cluster.
type Verdict int

// The verdicts.
const (
	Unknown Verdict = iota // it may be that cluster after a change, or another one
	Mine
	Foreign
)

// Compare reports whether list describes the same cluster as own. Either may be nil.
//
// A common control address shows that it does, unless the labels conflict. Without one, another
// label shows that it does not, and so do other ports on the same hosts. Names prove nothing,
// because services on the same hosts share them.
func Compare(list, own *peers.Peers) Verdict {
	common := share(list, own, (*peers.Peer).ControlEndpoint)
	switch {
	case common && !conflict(label(list), label(own)):
		return Mine
	case common || len(list.Sorted()) == 0 || len(own.Sorted()) == 0:
		return Unknown
	case label(list) != label(own), share(list, own, (*peers.Peer).Host) && !share(list, own, (*peers.Peer).Control):
		return Foreign
	}
	return Unknown
}

// hasOtherLabel reports whether list is foreign to own by its label. Other ports alone may be a
// change that the operator has made.
func hasOtherLabel(list, own *peers.Peers) bool {
	return Compare(list, own) == Foreign && label(list) != label(own)
}

// mayHaveMoved reports whether list looks like own with other addresses for all peers.
func mayHaveMoved(list, own *peers.Peers) bool {
	return label(list) == label(own) && list.CheckOverlap(own) == nil && share(list, own, (*peers.Peer).Control)
}

// share reports whether a peer of a and a peer of b have the same value of a field.
func share[T comparable](a, b *peers.Peers, field func(*peers.Peer) T) bool {
	values := make(map[T]bool)
	for _, p := range a.Sorted() {
		values[field(p)] = true
	}
	return slices.ContainsFunc(b.Sorted(), func(p *peers.Peer) bool { return values[field(p)] })
}

// conflict reports whether two labels or fingerprints are both known, and differ.
func conflict(a, b string) bool { return a != "" && b != "" && a != b }

// agree reports whether two labels, paths or fingerprints are known and equal.
func agree(a, b string) bool { return a != "" && a == b }

func label(list *peers.Peers) string {
	name, _ := list.Cluster() // the label is valid even with an error
	return name
}
