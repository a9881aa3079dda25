package locate

import (
	"slices"

	"github.com/kith-go/kith/internal/storage/statedir"
	"github.com/kith-go/kith/peers"
)

// This file has the ways to ask "is this mine?". They differ in what the node knows at that point, and
// in what a wrong answer would cost.
//
// Of an earlier run, when the node knows only its settings:
//
//	isNeighbour     not mine: the configured label or key differs
//	searchedAlike   probably mine: the same places of the search, and no other name
//
// Of a peers file, beyond [Compare]:
//
//	contradicts     not mine: the configured label or key differs
//	hasMoved        mine: the list of my run, with new addresses
//	judge           either, by the best evidence of a node with a server
//
// Of a state directory, when the node also knows its list, key and entry:
//
//	sameCluster     my cluster's: by the label, else the key, the peers file or the address
//	hadPort         perhaps mine all the same: it had my control port
//	continues       mine: my address, and my key or the source of my list
//	isOtherCluster  not mine: another label, and also another key or peers file
//	replaces        safe to leave behind: not mine, or only a port on loopback is the same

// isNeighbour reports whether the node is configured with another label or key than the run had. A
// configured directory is the node's own in any case.
func (f Facts) isNeighbour(r Run) bool {
	return f.Dir == "" && (conflict(f.Cluster, r.Cluster) || f.isOtherKey(r.Key))
}

// searchedAlike reports whether the run has recorded the same search as this node makes, and has no
// other name. Two services like that cannot be told apart.
func (f Facts) searchedAlike(r Run) bool {
	return agree(r.Record.Search, f.searchID()) && (f.Name == "" || f.Name == r.Name)
}

// contradicts reports whether the node is configured with another label or key than the valid peers
// file at path has.
func (f Facts) contradicts(path string) bool {
	beside := fingerprint(f.Keys[keyBeside(path)].Key)
	return conflict(f.Cluster, label(f.Files[path].List)) || f.isOtherKey(beside)
}

// hasMoved reports whether the file at path has the list of the run with new addresses for all
// peers. Another cluster may have the same names and ports. So the run's entry must now have an
// address of this machine, or the file must be the run's recorded copy.
func (f Facts) hasMoved(r Run, path string) bool {
	list := f.Files[path].List
	if r.Base.Read == nil || !mayHaveMoved(list, r.Base.Read) {
		return false
	}

	before := r.Entry(r.Name)
	if now, err := list.Get(r.Name); err == nil && before != nil && f.hasAddress(now) {
		return now.Control() == before.Control()
	}
	return f.copyOf(r) == f.WorkDir.abs(path) && !f.hasAddress(before)
}

// judge says whether the valid file at path describes the cluster of a node with a server. It uses
// the best evidence that the node has. answer is nil until the server has answered.
func (f Facts) judge(path string, answer *peers.Peers) Verdict {
	list, known := f.Files[path].List, f.knownLists()
	same := func(own *peers.Peers) bool { return Compare(list, own) == Mine }
	fits := func(r Run) bool { return slices.ContainsFunc(r.lists(), same) || f.hasMoved(r, path) }

	// These runs are of this node before its URL changed, or of another service.
	likely := filter(f.ownRuns(), func(r Run) bool { return f.used(r, f.home()) && len(r.lists()) > 0 })

	switch {
	case same(answer) || slices.ContainsFunc(known, same) || slices.ContainsFunc(f.certainRuns(), fits):
		return Mine
	case len(known) > 0:
		return Foreign
	case answer != nil && (f.IsListed(answer) || answer.CheckOverlap(list) == nil):
		return Foreign // the node can run with the answer, or the answer would replace the file
	case slices.ContainsFunc(likely, fits):
		return Mine
	case answer != nil || len(likely) > 0 || f.contradicts(path):
		return Foreign
	}
	return Unknown
}

// sameCluster reports whether two nodes seem to belong to the same cluster: by its label if both have
// one, else by the key or the peers file, else by the address. Earlier releases use the same rule.
func sameCluster(a, b statedir.Node) bool {
	switch {
	case a.Cluster != "" && b.Cluster != "":
		return a.Cluster == b.Cluster
	case port(a) != port(b) && a.Server != b.Server && (a.Cluster != b.Cluster || a.Key != b.Key):
		return false // one node does not change all of that at once
	case agree(a.Key, b.Key):
		return true
	case a.Peers != "" || b.Peers != "":
		return a.Peers == b.Peers
	}
	return a.Address == b.Address
}

// hadPort reports whether a run may be this node's because it had its control port, which two
// services cannot share.
func (f Facts) hadPort(r Run, self statedir.Node) bool {
	// Projects with peers files of their own take turns on one port of the loopback interface.
	if r.hasOtherFile(self) && isLoopback(self) {
		return false
	}
	if r.Address == self.Address {
		return true
	}

	// With another address, it may be a second node on loopback, or in a container.
	return r.Name == self.Name && port(r.Node) == port(self) && !isLoopback(r.Node) && !isLoopback(self) && !f.isInUse(r.Dir)
}

// continues reports whether the node still has the address of a former owner, and its key or,
// without another key, the source of its list.
func continues(former statedir.Node, d Decision) bool {
	self := d.Owner
	sameSource := agree(former.Peers, self.Peers) || agree(former.Server, self.Server)
	return former.Address == self.Address && (hasFingerprint(d.Key.Key, former.Key) || sameSource && !conflict(former.Key, self.Key))
}

// isOtherCluster reports whether the run had another label than self, and also another key or a peers
// file of its own.
func (r Run) isOtherCluster(self statedir.Node) bool {
	if r.hasOtherFile(self) {
		return r.Cluster != self.Cluster && !sameCluster(r.Node, self)
	}
	return conflict(r.Cluster, self.Cluster) && conflict(r.Key, self.Key)
}

// replaces reports whether the node seems to begin a new cluster at the port of the run: the run is of
// another cluster, or has only a port on loopback in common with it.
func (d Decision) replaces(r Run) bool {
	return r.isOtherCluster(d.Owner) || isLoopback(d.Owner) && !r.FileGone && !continues(r.Node, d)
}

// hasOtherFile reports whether the run had another peers file than self, which still exists.
func (r Run) hasOtherFile(self statedir.Node) bool {
	return conflict(r.Peers, self.Peers) && !r.FileGone
}
