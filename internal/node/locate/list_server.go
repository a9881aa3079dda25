package locate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kith-go/kith/peers"
)

// fromServer returns the list of the server, its newest copy, or the list of the last run.
func (f Facts) fromServer() (Decision, error) {
	found := f.found().Path
	d := Decision{Source: FromServer, File: Choice{f.home(), "the list comes from $PEERS_SYNC_URL"}}
	if file := f.Files[found]; file.Refused && !f.startsWithout(found) {
		return Decision{}, f.fileError(file)
	}
	if f.Served == nil {
		d.Ask = AskServer
		return d, nil
	}

	d.List = f.Served.List
	d.Copy.Path = cmp.Or(filter(f.Copies(d.List), f.mayReplace)...)
	switch d.Copy.Path {
	case "":
		d.Copy.Reason = "the list comes from $PEERS_SYNC_URL, and there is no place for a copy"
	case f.Named, found, f.sharedCopy():
		d.Copy.Reason = "the list comes from $PEERS_SYNC_URL, and this file of the same cluster is its copy"
	default:
		d.Copy.Reason = "the list comes from $PEERS_SYNC_URL, and no other peers file can be its copy"
	}
	if found != "" && found != d.Copy.Path && (f.mayReplace(found) || f.judge(found, d.List) == Foreign) {
		d.warn("ignoring a peers file that is not usable or belongs to another cluster", "path", found, "error", f.Files[found].Err,
			"copy", d.Copy.Path, "remedy", "correct the file, or name this node's own file with $PEERS_PATH")
	}

	if d.List == nil {
		if d.List, d.Fault = f.lastList(d.File.Path), f.Served.Err; d.List == nil {
			return Decision{}, fmt.Errorf("kith: no peers list: the server failed and there is no earlier copy: %w", d.Fault)
		}
	}
	return d, nil
}

// home returns the path by which a node with a server finds its key and its state. A node that has
// begun without a file keeps its path when a file appears. Earlier releases choose the same path, so
// it is never /etc/peers.json.
func (f Facts) home() string {
	if f.Named != "" || f.Found == "" {
		return cmp.Or(f.Named, f.Default)
	}

	runs := f.serverRuns()
	if len(runs) == 0 {
		runs = f.ownRuns()
	}
	refused, foundIsUsed := f.Files[f.Found].Refused, anyUsed(runs, f.Found)
	beganWithout := slices.ContainsFunc(runs, func(r Run) bool {
		return r.used(f.Default) && (r.Server == f.serverID() || r.Server != "" && !foundIsUsed)
	})
	if beganWithout || refused && !foundIsUsed {
		return f.Default
	}
	return f.Found
}

// startsWithout reports whether a node with a server can start although it must not read the file
// that it has found. A new node cannot: it may find its key and its state only by that file.
func (f Facts) startsWithout(found string) bool {
	home, runs := f.home(), f.ownRuns()
	hasCopy := f.Files[f.privateCopy(f.serverID())].List != nil
	if home == found && !f.Observer {
		return f.lastList(found) != nil && f.keepsKey(found)
	}
	return hasCopy || anyUsed(runs, home)
}

// Copies returns the files that may hold the copy of the server's list, the preferred one first.
// answer is nil until the server has answered.
//
// Other services search the same places for their peers files. So a node creates no file there, and
// uses an existing one only if that is not foreign. A file that it may not replace serves only until
// the server answers.
func (f Facts) Copies(answer *peers.Peers) (paths []string) {
	if file := f.Files[f.Named]; f.Named != "" && !file.Refused {
		other := func(own *peers.Peers) bool { return hasOtherLabel(file.List, own) }
		disproved := slices.ContainsFunc(f.knownLists(), other) || other(answer) && f.IsListed(answer)
		if !disproved || f.judge(f.Named, answer) != Foreign {
			paths = append(paths, f.Named)
		}
	}

	for _, path := range []string{f.found().Path, f.sharedCopy()} {
		if path != f.Named && f.Files[path].List != nil && f.judge(path, answer) != Foreign && (answer == nil || f.mayReplace(path)) {
			paths = append(paths, path)
		}
	}
	if private := f.privateCopy(f.serverID()); private != "" {
		paths = append(paths, private)
	}
	return paths
}

// mayReplace reports whether a node with a server may write its copy to a file of its cluster. Other
// programs may own /etc/peers.json, so only a node that has recorded it as its copy writes it.
func (f Facts) mayReplace(path string) bool {
	recorded := func(r Run) bool { return r.Record.Copy == abs(path) }
	return path != f.Last || path == f.Found || slices.ContainsFunc(f.serverRuns(), recorded)
}

// judge says whether the valid file at path describes the cluster of a node with a server. It uses
// the best evidence that the node has. answer is nil until the server has answered.
func (f Facts) judge(path string, answer *peers.Peers) Verdict {
	list, known := f.Files[path].List, f.knownLists()
	same := func(own *peers.Peers) bool { return Compare(list, own) == Mine }
	fits := func(r Run) bool { return slices.ContainsFunc(r.lists(), same) || f.hasMoved(r, path) }

	// These runs are of this node before its URL changed, or of another service.
	likely := filter(f.ownRuns(), func(r Run) bool { return r.used(f.home()) && len(r.lists()) > 0 })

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
	return f.copyOf(r) == abs(path) && !f.hasAddress(before)
}

// copyOf returns the preferred copy of a run with a server. Without a record, that is the peers file
// unless the run has needed a private copy.
func (f Facts) copyOf(r Run) string {
	if _, private := f.Files[f.privateCopy(r.Server)]; r.Record.IsZero() && !private {
		return r.Peers
	}
	return r.Record.Copy
}

// knownLists returns lists that certainly are of the cluster of a node with a server.
func (f Facts) knownLists() (lists []*peers.Peers) {
	for _, run := range f.certainRuns() {
		lists = append(lists, run.lists()...)
	}
	if private := f.Files[f.privateCopy(f.serverID())].List; len(lists) == 0 && private != nil {
		lists = append(lists, private)
	}
	return lists
}

// contradicts reports whether the node is configured with another label or key than the valid peers
// file at path has.
func (f Facts) contradicts(path string) bool {
	beside := fingerprint(f.Keys[keyBeside(path)].Key)
	return conflict(f.Cluster, label(f.Files[path].List)) || f.isOtherKey(beside)
}
