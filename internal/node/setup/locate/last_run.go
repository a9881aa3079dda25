package locate

import (
	"cmp"
	"slices"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/peers"
)

// A member must be able to restart while its file or its server fails, or without the addresses that
// it has joined at. This file finds the list in its state directory before its entry is known.

// lastList returns the last valid list from an earlier run of this member that used the peers file
// at path, or the same server. It returns nil if there is no such list, or if several directories
// may belong to this member.
func (f Facts) lastList(path string) *peers.Peers {
	fits := func(r Run) bool { return !conflict(f.Cluster, r.Cluster) && !f.isOtherKey(r.Key) }
	runs := filter(f.Runs, func(r Run) bool { return f.Dir != "" || r.Server == f.serverID() && (f.used(r, path) || f.URL != "") })
	if len(runs) == 0 { // the URL has new credentials
		runs = filter(f.Runs, func(r Run) bool { return fits(r) && agree(r.Record.Origin, f.origin()) })
	}
	if len(runs) == 0 { // the URL is new, or gone
		runs = filter(f.Runs, func(r Run) bool { return fits(r) && f.used(r, path) })
	}

	var found []*peers.Peers
	for _, run := range runs {
		list := run.Base.Read
		if !run.isMember() || list == nil {
			continue
		}

		// If the list does not identify this node, chooseEntry takes the name from the directory.
		self := cmp.Or(f.entry(list), f.namesake(list))
		if f.Dir != "" || self != nil && self.Name == run.Name || !f.isNamed() && f.entry(list) == nil && len(runs) == 1 {
			found = append(found, list)
		}
	}

	if len(found) != 1 {
		return nil
	}
	return found[0]
}

// formerRun returns this node's previous run, or the zero value. If the state directory is
// configured, that is the run in this directory. Otherwise it is the only run with this key and
// this node's name; a configured label decides among several. Failing that, it is the only run of
// an unnamed node with this key.
func (f Facts) formerRun(key clusterkey.Key) Run {
	if f.Dir != "" {
		return f.runIn(f.Dir)
	}

	// The directory may have been used with the former key.
	for _, each := range key.All() {
		named := filter(f.Runs, func(r Run) bool { return r.Name == cmp.Or(f.Name, f.Hostname) && r.Key == fingerprint(each) })
		if len(named) > 1 {
			named = filter(named, func(r Run) bool { return agree(r.Cluster, f.Cluster) })
		}
		if len(named) == 1 {
			return named[0]
		}
	}

	// Without a key, nothing shows that a directory belongs to the same cluster.
	for _, each := range key.All() {
		unnamed := filter(f.Runs, func(r Run) bool {
			return !r.Named && agree(r.Key, fingerprint(each)) && !conflict(r.Cluster, f.Cluster)
		})
		if !f.isNamed() && len(unnamed) == 1 && !f.isInUse(unnamed[0].Dir) {
			return unnamed[0]
		}
	}
	return Run{}
}

// runIn returns the run in a directory, zero if there is none.
func (f Facts) runIn(dir string) Run {
	if i := slices.IndexFunc(f.Runs, func(r Run) bool { return r.Dir == dir }); i >= 0 {
		return f.Runs[i]
	}
	return Run{}
}

// resumed returns the stored list and identity of a node that joined a cluster in its last run, has
// never had a peers file, and has no address to join now. It returns nil for all other nodes.
func (f Facts) resumed() *Joined {
	key := f.memberKey()
	if f.Joins || f.PeersPath != "" || key.Err != nil {
		return nil
	}

	run := f.formerRun(key.Key)
	name := cmp.Or(f.Name, run.Name)
	if run.Name == "" || run.Peers != "" || run.Entry(name) == nil {
		return nil
	}
	return &Joined{List: run.Base.Read, Name: name, Cluster: cmp.Or(f.Cluster, run.Cluster), Dir: run.Dir}
}
