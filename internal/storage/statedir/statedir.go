// Package statedir finds the state directory of a node for which none is configured.
//
// The state directory is a member's identity. So a node must find its own directory again after
// its name, PID or address changed, and must not use that of another cluster on the same machine.
// Each directory therefore holds a file that describes the node that used it last.
//
// New directories are CLUSTER/NAME below the parent. Those of release 0.2.0 are NAME, and stay there.
package statedir

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/storage/disk"
)

// ErrUnclear: it is not clear which directory is this node's.
var ErrUnclear = errors.New("cannot identify this node's state directory")

// ErrOtherCluster: the directory belongs to a node of another cluster.
var ErrOtherCluster = errors.New("it belongs to another cluster")

// Node identifies a node.
type Node struct {
	// Cluster is the configured name of the cluster, Key the fingerprint of its key, and Peers the
	// path of the peers file. Each may be "".
	Cluster string `json:"cluster,omitempty"`
	Key     string `json:"key,omitempty"`
	Peers   string `json:"peers,omitempty"`
	// Server identifies the server that provides the list, "" without one and up to release 0.6.0.
	Server string `json:"server,omitempty"`
	// Address is host:port of the control port.
	Name    string `json:"name"`
	Address string `json:"address"`
	// Named means that the node was started with a name or a PID.
	Named bool `json:"named,omitempty"`

	// Home is the name of a directory that is called after a former name of the node. [Claim] sets it.
	Home string `json:"home,omitempty"`
}

// isHome reports whether dir is called after the node, as opposed to a directory that was moved away.
func (n Node) isHome(dir string) bool {
	name := filepath.Base(dir)
	return name == n.Name || name == n.Home
}

// sameCluster reports whether two nodes seem to belong to the same cluster: by its name if both have
// one, else by the key or the peers file, else by the address.
func (n Node) sameCluster(o Node) bool {
	switch {
	case n.Cluster != "" && o.Cluster != "":
		return n.Cluster == o.Cluster
	case n.isNeighbour(o):
		return false
	case n.Key != "" && n.Key == o.Key:
		return true
	case n.Peers != "" || o.Peers != "":
		return n.Peers == o.Peers
	}
	return n.Address == o.Address
}

// isNeighbour reports whether two nodes are different services, although they may have found the
// same peers file or key: they differ in the source of their lists, in their ports, and in label or
// key. One node does not change all of that at once.
func (n Node) isNeighbour(o Node) bool {
	_, port, errN := net.SplitHostPort(n.Address)
	_, other, errO := net.SplitHostPort(o.Address)
	return errN == nil && errO == nil && port != other && n.Server != o.Server && (n.Cluster != o.Cluster || n.Key != o.Key)
}

// ownerFile is the name of the file in each directory.
const ownerFile = "node.json"

// maxOwner limits how much of it is read.
const maxOwner = 64 << 10

// candidate is an existing directory.
type candidate struct {
	dir  string
	node Node
}

// Find returns the directory for self below parent, which may not exist yet. others are the other
// nodes of the peers list. The error wraps ErrUnclear or is the disk's.
func Find(fs disk.FS, parent string, self Node, others []Node) (string, error) {
	all, err := candidates(fs, parent)
	if err != nil {
		return "", err
	}
	var ours []candidate
	for _, c := range all {
		if c.node.sameCluster(self) {
			ours = append(ours, c)
		}
	}

	named := slices.ContainsFunc(ours, func(c candidate) bool { return c.node.Name == self.Name })
	if old := filepath.Join(parent, self.Name); !named && Unclaimed(fs, old) {
		return old, nil
	}

	if dir, err := choose(ours, self, others); dir != "" || err != nil {
		return dir, err
	}
	for _, c := range all {
		otherFile := c.node.Peers != "" && c.node.Peers != self.Peers
		if !c.node.sameCluster(self) && c.node.Address == self.Address && otherFile && !exists(c.node.Peers) {
			return "", fmt.Errorf("%w: %s belongs to %s, a node at the same address, whose peers file %s is missing: "+
				"to use that state, set Config.Dir (kith agent --dir) to the directory; to start without it, remove it",
				ErrUnclear, c.dir, c.node.Name, c.node.Peers)
		}
	}
	return free(all, parent, self), nil
}

// Unclaimed reports whether dir has the identity of a node but no owner, as release 0.2.0 left it.
func Unclaimed(fs disk.FS, dir string) bool {
	_, err := read(fs, dir)
	return err != nil && fileExists(fs, filepath.Join(dir, "identity.json"))
}

func fileExists(fs disk.FS, path string) bool {
	f, err := fs.Open(path)
	if err != nil {
		return false
	}
	f.Close()
	return true
}

// choose returns self's directory out of those of one cluster, "" if there is none.
//
// The nodes of a machine choose independently and in any order, and must not choose the same
// directory. So names decide if the peers list has the names of all owners. Otherwise peers were
// renamed, possibly to former names of others, and addresses decide.
func choose(ours []candidate, self Node, others []Node) (string, error) {
	var byName, byAddress string
	var orphans []string
	renamed, seen := false, make(map[string]bool)
	for _, c := range ours {
		sameName, sameAddress := c.node.Name == self.Name, c.node.Address == self.Address
		if sameName && sameAddress {
			return c.dir, nil
		}
		if sameName {
			byName = c.dir
		}
		if sameAddress {
			byAddress = c.dir
		}
		known := sameName || has(others, func(o Node) bool { return o.Name == c.node.Name })
		renamed = renamed || !known || seen[c.node.Name]
		seen[c.node.Name] = true
		if !known && !has(others, func(o Node) bool { return o.Address == c.node.Address }) {
			orphans = append(orphans, c.dir)
		}
	}
	switch {
	case renamed && byAddress != "":
		return byAddress, nil
	case byName != "" || len(orphans) == 0:
		return byName, nil
	case len(orphans) == 1: // name and address have changed
		return orphans[0], nil
	}
	return "", fmt.Errorf("%w: none belongs to the name %s or the address %s, and the peers list does not contain the owners of %s: "+
		"set Config.Dir (kith agent --dir) to this node's directory, or remove the directories that are not needed",
		ErrUnclear, self.Name, self.Address, strings.Join(orphans, ", "))
}

func has(nodes []Node, like func(Node) bool) bool { return slices.ContainsFunc(nodes, like) }

// free returns the name of an unused directory, the same in each call.
func free(all []candidate, parent string, self Node) string {
	cluster := self.Cluster
	if cluster == "" {
		cluster = "kith"
	}
	dir := filepath.Join(parent, component(cluster), component(self.Name))
	for _, c := range all {
		if c.dir == dir {
			return dir + "-" + digest(self.Peers, self.Key, self.Address)
		}
	}
	return dir
}

// component converts any name to that of a directory.
func component(name string) string {
	escaped := url.PathEscape(name)
	if len(escaped) > 128 || strings.Trim(escaped, ".") == "" {
		return "_" + digest(name)
	}
	return escaped
}

func digest(words ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(words, "\x00")))
	return fmt.Sprintf("%x", sum[:4])
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, os.ErrNotExist)
}

// candidates returns the directories of nodes below parent. One that is directly in parent counts
// only if it can be from release 0.2.0: operators also move and copy directories there.
func candidates(fs disk.FS, parent string) ([]candidate, error) {
	clusters, err := list(fs, parent)
	if err != nil {
		return nil, err
	}
	var all, former []candidate
	for _, cluster := range clusters {
		old := filepath.Join(parent, cluster)
		if node, err := read(fs, old); err == nil && node.isHome(old) {
			former = append(former, candidate{old, node})
		}

		names, err := list(fs, filepath.Join(parent, cluster))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			dir := filepath.Join(parent, cluster, name)
			if node, err := read(fs, dir); err == nil {
				all = append(all, candidate{dir, node})
			}
		}
	}

	isCopy := func(old candidate) bool {
		return slices.ContainsFunc(all, func(c candidate) bool { return c.node == old.node })
	}
	return append(all, slices.DeleteFunc(former, isCopy)...), nil
}

// list returns the names in a directory, none if it does not exist, is not a directory or may not be read.
func list(fs disk.FS, dir string) ([]string, error) {
	names, err := fs.List(dir)
	if err == nil || errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) || !isDir(dir) {
		return names, nil
	}
	return nil, err
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err != nil || info.IsDir()
}

func read(fs disk.FS, dir string) (Node, error) {
	f, err := fs.Open(filepath.Join(dir, ownerFile))
	if err != nil {
		return Node{}, err
	}
	defer f.Close()
	var n Node
	return n, json.NewDecoder(io.NewSectionReader(f, 0, maxOwner)).Decode(&n)
}

// Check returns an error that wraps ErrOtherCluster if the directory was last used in a cluster with another name.
func Check(fs disk.FS, dir string, self Node) error {
	n, err := read(fs, dir)
	if err != nil || n.Cluster == "" || self.Cluster == "" || n.Cluster == self.Cluster {
		return nil
	}
	return fmt.Errorf("%s: %w: it was used by %s in cluster %q, and this node is in cluster %q; give this node another directory "+
		"with Config.Dir (kith agent --dir), or restore the name of the cluster", dir, ErrOtherCluster, n.Name, n.Cluster, self.Cluster)
}

// Claim records self as the owner of the directory. The caller has locked it.
func Claim(fs disk.FS, dir string, self Node) error {
	n, err := read(fs, dir)
	if n.isHome(dir) && !self.isHome(dir) {
		self.Home = filepath.Base(dir)
	}
	if err == nil && n == self {
		return nil
	}

	b, err := json.Marshal(self)
	if err != nil {
		return err
	}
	return disk.WriteFile(fs, filepath.Join(dir, ownerFile), append(b, '\n'))
}
