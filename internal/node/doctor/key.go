package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/net/secret"
)

// KeyRotation returns a warning if a node with this key still accepts a second key.
func KeyRotation(key clusterkey.Key) []string {
	if len(key.All()) < 2 {
		return nil
	}

	_, next := key.Rotate()
	return []string{fmt.Sprintf("a rotation of the cluster key is not finished: after step %d of 3 the former key still works; "+
		"when all nodes have restarted with this step, run `kith keygen --rotate --output FILE` again", next-1)}
}

// KeyFile returns a warning if the file at path has a different key than inUse, which may be zero, or
// would keep the node from starting. It returns no warning if path is "" or a pipe.
func KeyFile(path string, inUse clusterkey.Key) []string {
	if info, err := os.Stat(path); path == "" || err == nil && !info.Mode().IsRegular() {
		return nil
	}

	warn := func(format string, args ...any) []string { return []string{fmt.Sprintf(format, args...)} }
	key, err := secret.Load(path)
	missing := errors.Is(err, fs.ErrNotExist)
	switch {
	case missing && inUse.IsZero(), err == nil && key == inUse:
		return nil
	case missing:
		return warn("the key file %s is gone, and the node needs it at its next start: copy that of another node there", path)
	case err != nil:
		return warn("the node cannot start again with its key file: %s", phrase.Error(err))
	case inUse.IsZero():
		return warn("the node runs without a cluster key, and the key file %s has appeared since it started: restart all nodes with it, or remove it", path)
	case accepts(key, inUse) && accepts(inUse, key):
		return warn("the key file %s has changed since the node started, by a step of a rotation: restart the node to apply it", path)
	}
	return warn("the key file %s has changed since the node started: after a restart, nodes that have the present key refuse this one; "+
		"restore the file, and change the key with `kith keygen --rotate`, one step at a time", path)
}

// accepts reports whether a node with the key a accepts connections from a node with the key b.
func accepts(a, b clusterkey.Key) bool {
	return slices.ContainsFunc(a.All(), func(k clusterkey.Key) bool { return k.Fingerprint() == b.Fingerprint() })
}
