package endpoint

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/internal/storage/statedir"
	"github.com/kith-go/kith/peers"
)

// formerRun is what a state directory says about the last run of this node. It is zero if there is
// no directory.
type formerRun struct {
	dir   string
	owner statedir.Node
	base  peerlist.Base
	// clusterID is "" if the node has not become a member.
	clusterID string
}

// formerRun finds the state directory before the node's entry is known: the configured one, else
// that of its name, else, if it has no configured name, the only one that may be its own.
func (c *Config) formerRun(key clusterkey.Key) formerRun {
	dir := c.Dir
	if dir == "" {
		dir = c.searchDir(key)
	}
	if dir == "" {
		return formerRun{}
	}
	return c.runIn(dir)
}

func (c *Config) runIn(dir string) formerRun {
	run := formerRun{dir: dir, clusterID: c.ClusterIn(dir)}
	run.owner, _ = statedir.Owner(c.Host.FS, dir)
	run.base, _ = peerlist.LoadBase(c.Host.FS, filepath.Clean(dir)) // the start reports a damaged one
	return run
}

func (c *Config) searchDir(key clusterkey.Key) string {
	parent, err := statedir.Parent(os.Geteuid())
	if err != nil {
		return ""
	}

	named, unnamed := "", ""
	for _, each := range key.All() { // the directory may have been used with the former key
		fingerprint := ""
		if !each.IsZero() {
			fingerprint = each.Fingerprint()
		}
		named = cmp.Or(named, statedir.Former(c.Host.FS, parent, cmp.Or(c.Name, c.Host.Name), fingerprint))

		// Without a key, nothing says that a directory is of the same cluster.
		if named == "" && !c.Named && fingerprint != "" {
			unnamed = cmp.Or(unnamed, statedir.Unnamed(c.Host.FS, parent, c.Cluster, fingerprint))
		}
	}
	return cmp.Or(named, unnamed)
}

// entry returns the node's entry in the list of that run, nil if it has none.
func (r formerRun) entry(name string) *peers.Peer {
	p, _ := r.base.Read.Get(name)
	return p
}

// Recognise makes sure that a node without a configured name finds its entry in the list although
// its host name or address has changed: if neither identifies one, it takes the name of its last
// run. peersPath is the peers file, which may have the key beside it.
func (c *Config) Recognise(list *peers.Peers, peersPath string) {
	if c.Named || c.IsListed(list) {
		return
	}
	key, err := findKey(c.Key, peersPath)
	if err != nil {
		return // Find reports it
	}

	run := c.formerRun(key)
	if _, err := list.Get(run.owner.Name); err == nil {
		c.Name = run.owner.Name
		c.Log.Info("recognised this node by its state directory", "name", c.Name, "dir", run.dir)
	}
}

// LastAgreed returns the list of the cluster as this node knew it in its last run, nil if there is
// none or if it does not have this node. peersPath is as for Recognise.
func (c *Config) LastAgreed(peersPath string) *peers.Peers {
	key, err := findKey(c.Key, peersPath)
	if err != nil {
		return nil
	}

	agreed := c.formerRun(key).base.Agreed
	if agreed == nil {
		return nil
	}
	if c.Recognise(agreed, peersPath); !c.IsListed(agreed) {
		return nil
	}
	return agreed
}

// LastRead returns the last valid content of the peers file at peersPath that this node has read as
// a member of a cluster. It returns nil if there is none, or if several directories may be its own.
func (c *Config) LastRead(peersPath string) *peers.Peers {
	dirs := []string{c.Dir}
	if c.Dir == "" {
		dirs = c.dirsOfFile(peersPath)
	}

	// Several services may have found the same file.
	var runs, sameSource []formerRun
	for _, dir := range dirs {
		if run := c.runIn(dir); run.owner.Server == c.Server {
			sameSource = append(sameSource, run)
		} else if !c.isNeighbour(run) {
			runs = append(runs, run)
		}
	}
	if sameSource != nil {
		runs = sameSource
	}

	var found []*peers.Peers
	for _, run := range runs {
		// The cluster may have the proposed edits, which the earlier content would undo.
		list := cmp.Or(run.base.Proposed, run.base.Read)
		if run.clusterID == "" || list == nil {
			continue
		}

		// If the list does not identify this node, Recognise takes the name from the directory.
		self, err := c.self(list)
		if c.Dir != "" || err == nil && self.Name == run.owner.Name || !c.Named && err != nil && len(runs) == 1 {
			found = append(found, list)
		}
	}

	if len(found) != 1 {
		return nil
	}
	return found[0]
}

// LastFile returns the one of these peers files that this node has followed in its last run as a
// member, "" if there is none.
func (c *Config) LastFile(paths []string) string {
	for _, path := range paths {
		abs, err := filepath.Abs(path)
		if err == nil && c.LastRead(path) != nil && (c.Dir == "" || c.runIn(c.Dir).owner.Peers == abs) {
			return path
		}
	}
	return ""
}

// dirsOfFile returns the state directories of the nodes that have run with this peers file.
func (c *Config) dirsOfFile(peersPath string) []string {
	parent, err := statedir.Parent(os.Geteuid())
	if err == nil {
		peersPath, err = filepath.Abs(peersPath)
	}
	if err != nil {
		return nil
	}
	return statedir.WithPeersFile(c.Host.FS, parent, peersPath)
}
