package locate

import (
	"slices"

	"github.com/kith-go/kith/internal/storage/statedir"
	"github.com/kith-go/kith/peers"
)

// The functions in this file decide whether something on the disk belongs to this node. They differ
// in how much the node knows at that point, and in the cost of a wrong answer. A run is what an
// earlier process has recorded in its state directory. A label is the name of a cluster, as in
// Config.Cluster.
//
// While the node knows only its settings, it examines runs:
//   - isNeighbour finds a run of another service: the configured label or key differs.
//   - searchedAlike finds a run that probably is this node's: it searched the same places, and its
//     name does not differ from the configured one.
//
// In addition to [Compare], these examine a peers file:
//   - contradicts finds the file of another service: the configured label or key differs.
//   - hasMoved finds the list of this node's run, with new addresses.
//   - judge decides for a node whose list comes from a server.
//
// Once the node also knows its list, key and entry, it examines state directories:
//   - sameCluster finds a directory of this node's cluster.
//   - hadPort finds a run that had this node's control port, and so may be this node's.
//   - continues finds a directory that is this node's.
//   - isOtherCluster finds a directory of another cluster.
//   - replaces finds a directory that the node can safely leave behind.

// isNeighbour reports whether the run belongs to another service, because the node is configured
// with another label or key than the run had. It reports false if Config.Dir is set, because that
// directory is always the node's own.
func (f Facts) isNeighbour(r Run) bool {
	return f.Dir == "" && (conflict(f.Cluster, r.Cluster) || f.isOtherKey(r.Key))
}

// searchedAlike reports whether the run searched for its peers file in the same places as this
// node, and its name does not differ from the configured one. Two services with such settings
// cannot be told apart.
func (f Facts) searchedAlike(r Run) bool {
	return agree(r.Record.Search, f.searchID()) && (f.Name == "" || f.Name == r.Name)
}

// contradicts reports whether the node's configured label or key differs from the label in the
// peers file at path, or from the key beside that file. The file must be valid.
func (f Facts) contradicts(path string) bool {
	beside := fingerprint(f.Keys[keyBeside(path)].Key)
	return conflict(f.Cluster, label(f.Files[path].List)) || f.isOtherKey(beside)
}

// hasMoved reports whether the file at path has the run's peers list, but with new addresses for
// all peers. Equal names and ports do not prove that, because another cluster may have them too. So
// one of these must also be true:
//   - In the file, the run's entry has an address of this machine.
//   - The file is the run's recorded copy of the list.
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

// judge says whether the valid peers file at path describes this node's cluster, for a node whose
// list comes from a server. The cases go from the strongest evidence to the weakest. The argument
// answer is the server's list, or nil until the server has answered.
func (f Facts) judge(path string, answer *peers.Peers) Verdict {
	list, known := f.Files[path].List, f.knownLists()
	same := func(own *peers.Peers) bool { return Compare(list, own) == Mine }
	fits := func(r Run) bool { return slices.ContainsFunc(r.lists(), same) || f.hasMoved(r, path) }

	// These runs belong either to this node, from before its URL changed, or to another service.
	likely := filter(f.ownRuns(), func(r Run) bool { return f.used(r, f.home()) && len(r.lists()) > 0 })

	switch {
	case same(answer) || slices.ContainsFunc(known, same) || slices.ContainsFunc(f.certainRuns(), fits):
		return Mine
	case len(known) > 0:
		return Foreign
	case answer != nil && (f.IsListed(answer) || answer.CheckOverlap(list) == nil):
		// The file differs from the server's list. If that list has this node, the node does not need
		// the file. If the lists overlap, the server's list would overwrite a file that may be another
		// service's.
		return Foreign
	case slices.ContainsFunc(likely, fits):
		return Mine
	case answer != nil || len(likely) > 0 || f.contradicts(path):
		return Foreign
	}
	return Unknown
}

// sameCluster reports whether two nodes seem to belong to the same cluster. If both have a label,
// the labels decide. Otherwise it compares their keys or their peers files, and as a last resort
// their addresses.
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

// hadPort reports whether the run had this node's control port. Two services on one machine cannot
// share a port, so the run may belong to this node.
func (f Facts) hadPort(r Run, self statedir.Node) bool {
	// On a laptop, several projects with their own peers files may use the same loopback port at
	// different times.
	if r.hasOtherFile(self) && isLoopback(self) {
		return false
	}
	if r.Address == self.Address {
		return true
	}

	// The run had another address. If either address is on loopback, or the directory is in use, the
	// run may belong to a second node on this machine, for example in a container.
	return r.Name == self.Name && port(r.Node) == port(self) && !isLoopback(r.Node) && !isLoopback(self) && !f.isInUse(r.Dir)
}

// continues reports whether a state directory belongs to this node. The argument former is the
// owner that is recorded in the directory. The node must have the owner's address, and one of these
// must be true:
//   - The node has the owner's key.
//   - The node and the owner get their lists from the same source, and their keys do not conflict.
func continues(former statedir.Node, d Decision) bool {
	self := d.Owner
	sameSource := agree(former.Peers, self.Peers) || agree(former.Server, self.Server)
	return former.Address == self.Address && (hasFingerprint(d.Key.Key, former.Key) || sameSource && !conflict(former.Key, self.Key))
}

// isOtherCluster reports whether the run belongs to another cluster than this node (self). The
// labels must differ. In addition, the run must have had another key, or a peers file of its own.
func (r Run) isOtherCluster(self statedir.Node) bool {
	if r.hasOtherFile(self) {
		return r.Cluster != self.Cluster && !sameCluster(r.Node, self)
	}
	return conflict(r.Cluster, self.Cluster) && conflict(r.Key, self.Key)
}

// replaces reports whether the node seems to begin a new cluster at the port of the run. That is so
// if the run belongs to another cluster, or if a loopback port is all that the run and the node
// have in common.
func (d Decision) replaces(r Run) bool {
	return r.isOtherCluster(d.Owner) || isLoopback(d.Owner) && !r.FileGone && !continues(r.Node, d)
}

// hasOtherFile reports whether the run had another peers file than this node (self), and the run's
// file still exists.
func (r Run) hasOtherFile(self statedir.Node) bool {
	return conflict(r.Peers, self.Peers) && !r.FileGone
}
