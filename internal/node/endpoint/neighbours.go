package endpoint

import (
	"os"
	"slices"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/secret"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/internal/storage/statedir"
	"github.com/kith-go/kith/peers"
)

// This file distinguishes a node's files from those of other services on its host.

// Runs implements peerlist.Self.
func (c *Config) Runs() (runs []peerlist.Run) {
	var dirs []string
	if c.Dir != "" {
		dirs = []string{c.Dir}
	} else if parent, err := statedir.Parent(os.Geteuid()); err == nil {
		dirs = statedir.All(c.Host.FS, parent)
	}

	for _, dir := range dirs {
		run := c.runIn(dir)
		if run.owner.Name == "" || c.isNeighbour(run) {
			continue
		}

		r := peerlist.Run{Path: run.owner.Peers, Server: run.owner.Server}
		for _, list := range []*peers.Peers{run.base.Read, run.base.Proposed, run.base.Agreed} {
			if list != nil {
				r.Lists = append(r.Lists, list)
			}
		}
		runs = append(runs, r)
	}
	return runs
}

// Contradicts implements peerlist.Self.
func (c *Config) Contradicts(path string, list *peers.Peers) bool {
	beside, err := secret.Load(keyBeside(path))
	return c.isOtherLabel(givenName("", list)) || err == nil && c.isOtherKey(beside.Fingerprint())
}

// isNeighbour reports whether the configuration shows that a run was another service's.
func (c *Config) isNeighbour(run formerRun) bool {
	return c.Dir == "" && (c.isOtherLabel(run.owner.Cluster) || c.isOtherKey(run.owner.Key))
}

func (c *Config) isOtherLabel(label string) bool {
	return c.Cluster != "" && label != "" && label != c.Cluster
}

// isOtherKey reports whether Config.Key or $KITH_KEY_FILE gives this node other keys than the one
// with the fingerprint, which is "" if there is no key.
func (c *Config) isOtherKey(fingerprint string) bool {
	key, err := findKey(c.Key, "")
	return err == nil && !key.IsZero() && fingerprint != "" &&
		!slices.ContainsFunc(key.All(), func(k clusterkey.Key) bool { return k.Fingerprint() == fingerprint })
}
