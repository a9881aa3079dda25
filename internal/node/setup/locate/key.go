package locate

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/peers"
)

// chooseKey sets d.Key.
func (f Facts) chooseKey(d *Decision) {
	switch {
	case f.GivenKey != nil:
		d.Key = *f.GivenKey
	case d.Source == FromFile:
		d.Key = f.fileKey(d.File.Path)
	case d.Source == FromMember:
		d.Key = f.memberKey()
	case d.Source == FromServer:
		if d.Key = f.firstKey(f.found().Path, d.List); !d.Key.IsKey {
			d.Key = f.fileKey(d.File.Path) // for its error, or as the place for a new key
		}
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
	return f.firstKey("", nil)
}

// fileKey returns the key that belongs to a peers file. The key file may be missing.
func (f Facts) fileKey(path string) Key {
	beside := f.keyAt(keyBeside(path), "it is beside "+path)
	if f.WorkDir.abs(path) != f.WorkDir.abs(f.Etc) {
		return beside
	}

	// /etc/key may be any program's, so it comes second, unless /etc is the working directory.
	system := f.keyAt(filepath.Join(filepath.Dir(f.Etc), "kith", "key"), "it is the place for the key of "+path)
	if beside.IsKey && (!system.IsKey || slices.Contains(f.Standard, path)) {
		return beside
	}
	return system
}

// firstKey returns the key of the named peers file, or of the file at found if that is valid. Otherwise
// it returns the first key in the directories of the search, or zero if there is none. If the node has
// a list, firstKey skips the keys beside files with another label.
func (f Facts) firstKey(found string, list *peers.Peers) Key {
	if f.Files[found].List == nil {
		found = ""
	}

	search := append(slices.Clone(f.Standard), f.Etc)
	switch { // a node that can run without a key must not take another service's
	case f.Insecure && list != nil:
		search = nil
	case f.Insecure:
		search = f.Places
	}

	for _, path := range append([]string{cmp.Or(f.Named, found)}, search...) {
		other := label(f.Files[path].List)
		foreign := list != nil && path != f.Named && other != "" && other != label(list) && other != f.Cluster
		if key := f.fileKey(path); path != "" && key.IsKey && !foreign {
			key.Reason = "it is the first key of the search"
			return key
		}
	}
	return Key{}
}

// keyAt returns the key in a file, which may be missing.
func (f Facts) keyAt(path, reason string) Key {
	key := f.Keys[path]
	key.Choice = Choice{path, reason}
	return key
}

// checkKey returns an error if the search would silently give the node another key than it had in run.
// Its peers would then refuse it, or it would run without protection. Otherwise checkKey returns
// d.Key.Err. That error comes second, because its advice is wrong for another service's key.
func (f Facts) checkKey(d Decision, run Run) error {
	path, former := f.WorkDir.abs(d.Key.Path), run.Record.KeyFile
	if f.GivenKey != nil || path == former {
		return d.Key.Err
	}

	recorded, exists := f.Keys[former]
	if exists && (d.Key.Key.IsZero() || d.Key.Key != recorded.Key) {
		now := "no key"
		if d.Key.IsKey {
			now = "another key, " + path
		}
		return fmt.Errorf("kith: the node in %s has used the key %s, and now finds %s: to keep its key, set KITH_KEY_FILE=%s; otherwise remove that file",
			run.Dir, former, now, phrase.Word(former))
	}

	wasKeyless := run.isMember() && run.Name != "" && run.Key == "" && (f.Insecure || isLoopback(run.Node))
	if wasKeyless && d.Key.IsKey && path != keyBeside(f.WorkDir.abs(d.File.Path)) {
		return fmt.Errorf("kith: the node in %s has run without a key, and now finds %s: to use that key, set KITH_KEY_FILE=%s on all nodes; "+
			"otherwise move it away", run.Dir, path, phrase.Word(path))
	}
	return d.Key.Err
}

// isOtherKey reports whether the node has configured keys, and none of them has this fingerprint.
func (f Facts) isOtherKey(wanted string) bool {
	return f.GivenKey != nil && !f.GivenKey.Key.IsZero() && wanted != "" && !hasFingerprint(f.GivenKey.Key, wanted)
}

// hasFingerprint reports whether the key has this fingerprint. During a rotation, either key may match.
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
