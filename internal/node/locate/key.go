package locate

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/peers"
)

// chooseKey sets d.Key and d.OtherKeys.
func (f Facts) chooseKey(d *Decision) {
	switch {
	case f.GivenKey != nil:
		d.Key = *f.GivenKey
	case d.Source == FromMember:
		d.Key = f.memberKey()
	case d.Source == FromFile:
		d.Key = f.fileKey(d.File.Path)
	case d.Source == FromServer:
		d.Key, d.OtherKeys = f.serverKeys(*d)
	}

	if f.Observer && f.GivenKey == nil && !d.Key.IsKey { // it ignores files that are not keys
		d.Key = Key{}
	}
	if d.Key.Key.IsZero() {
		d.Key.Reason = "no key is configured or found"
	}
}

// memberKey returns the key of a node that joins.
func (f Facts) memberKey() Key {
	if f.GivenKey != nil {
		return *f.GivenKey
	}
	key, _ := f.firstKey(f.Places)
	return key
}

// fileKey returns the key that belongs to a peers file.
func (f Facts) fileKey(path string) Key {
	if path != f.Last {
		return f.keyAt(keyBeside(path), "it is beside "+path)
	}

	// /etc/key may be any program's, so it comes second, unless /etc is the working directory.
	if beside := f.Keys[keyBeside(path)]; beside.IsKey && (slices.Contains(f.Places, path) || !f.Keys[systemKey(path)].IsKey) {
		return f.keyAt(beside.Path, "it is beside "+path)
	}
	return f.keyAt(systemKey(path), "it is the place for the key of "+path)
}

// systemKey returns /etc/kith/key, given /etc/peers.json.
func systemKey(last string) string { return filepath.Join(filepath.Dir(last), "kith", "key") }

// serverKeys returns the key of a node with a server, and the other keys that an observer may try.
// A node that can run without a key must not take that of another service, so it does not search.
func (f Facts) serverKeys(d Decision) (Key, []Key) {
	home, found := f.fileKey(d.File.Path), f.found().Path
	var keys []Key
	add := func(key Key) {
		if key.IsKey && !slices.ContainsFunc(keys, func(k Key) bool { return k.Path == key.Path }) {
			keys = append(keys, key)
		}
	}

	needed := f.needsKey(d.List)
	if d.Copy.Path == d.File.Path {
		add(home)
	}
	addUsed := func(run Run) { add(f.keyAt(run.Record.KeyFile, "the node has used it in its last run")) }
	for _, run := range f.serverRuns() {
		// A run with another query and another search may be a neighbour's.
		own := f.Dir != "" || run.Server == f.serverID() || f.searchedAlike(run)
		if own && (needed || f.Observer && run.Dir == "") {
			addUsed(run)
		}
	}
	if !f.Insecure { // a wrong list must not cost a node its key
		for _, run := range f.closestRuns(d.List) {
			addUsed(run)
		}
	}
	if f.Observer && f.Named == "" && Compare(f.Files[found].List, d.List) == Foreign {
		add(f.fileKey(f.Default))
	}
	if len(keys) == 0 && home.Err != nil && !f.Observer {
		return home, nil
	}
	add(home)

	if needed || f.Observer && len(keys) > 0 {
		for _, place := range f.Places {
			add(f.keyAt(keyBeside(place), "it is the first key of the search"))
		}
		if found != "" {
			add(f.fileKey(found))
		}
	}

	if needed && len(keys) == 0 && f.Last != "" && Compare(f.Files[f.Last].List, d.List) != Foreign {
		add(f.keyAt(keyBeside(f.Last), "it is the first key of the search"))
	}

	if len(keys) == 0 {
		return home, nil
	}
	return keys[0], filter(keys[1:], func(k Key) bool { return f.Observer && k.Err == nil && k.Key != keys[0].Key })
}

// closestRuns returns the runs that show best whether the node's cluster has a key. Other runs may be
// left over from an earlier cluster, or from before the cluster began to run without one.
func (f Facts) closestRuns(list *peers.Peers) []Run {
	self, name := f.entry(list), f.Name
	if self != nil {
		name = self.Name
	}

	hadLabel := func(r Run) bool { return !conflict(r.Cluster, f.label(list)) }
	isOwn := func(r Run) bool { return !f.Observer && (f.Dir != "" || agree(r.Name, name) && hadLabel(r)) }
	isListed := func(r Run) bool {
		_, err := list.Get(r.Name)
		return err == nil && hadLabel(r)
	}
	isUpToDate := func(r Run) bool {
		p, _ := list.Get(r.Name)
		return isListed(r) && p.ControlEndpoint() == r.Address
	}
	mayBeOwn := func(r Run) bool { // under another name or label
		return !f.Observer && (!f.isNamed() || self != nil && port(r.Node) == fmt.Sprint(self.Control()))
	}

	for _, isClose := range []func(Run) bool{isOwn, isUpToDate, mayBeOwn, isListed} {
		if runs := filter(f.certainRuns(), isClose); len(runs) > 0 {
			return runs
		}
	}
	return nil
}

// needsKey reports whether a node with this list cannot run without a key. An entry on loopback makes
// no difference if the list also has an IP address of another machine, or if this node is not on loopback.
func (f Facts) needsKey(list *peers.Peers) bool {
	isRemote := func(p *peers.Peer) bool { return p.IPAddr != "" && !p.IsLoopback() && !f.hasAddress(p) }
	self := f.entry(list)

	return !f.Insecure && (!slices.ContainsFunc(list.Peers, (*peers.Peer).IsLoopback) ||
		slices.ContainsFunc(list.Peers, isRemote) || self != nil && !self.IsLoopback())
}

// keyAt returns the key in a file, which may be missing.
func (f Facts) keyAt(path, reason string) Key {
	key := f.Keys[path]
	key.Choice = Choice{path, reason}
	return key
}

// firstKey returns the key beside the first of the peers files that has one.
func (f Facts) firstKey(places []string) (Key, bool) {
	for _, place := range places {
		if key := f.keyAt(keyBeside(place), "it is the first key of the search"); key.IsKey {
			return key, true
		}
	}
	return Key{}, false
}

// keepsKey reports whether the nodes that have used a peers file still find a key, if they had one.
// A file that is out of reach may hide the key beside it.
func (f Facts) keepsKey(path string) bool {
	return f.GivenKey != nil || f.fileKey(path).IsKey || !slices.ContainsFunc(f.ownRuns(), func(r Run) bool {
		return f.used(r, path) && r.Key != "" && !f.Keys[r.Record.KeyFile].IsKey
	})
}

// isOtherKey reports whether the node is given other keys than the one with this fingerprint.
func (f Facts) isOtherKey(wanted string) bool {
	return f.GivenKey != nil && !f.GivenKey.Key.IsZero() && wanted != "" && !hasFingerprint(f.GivenKey.Key, wanted)
}

// hasFingerprint reports whether the key, or the other one of a rotation, has this fingerprint.
func hasFingerprint(key clusterkey.Key, wanted string) bool {
	return slices.ContainsFunc(key.All(), func(k clusterkey.Key) bool { return agree(fingerprint(k), wanted) })
}

// fingerprint returns "" for the zero key.
func fingerprint(key clusterkey.Key) string {
	if key.IsZero() {
		return ""
	}
	return key.Fingerprint()
}
