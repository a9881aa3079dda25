// Package statedir reads and writes the owners of state directories.
//
// Each directory holds a file that describes the node that used it last. Package locate uses these
// files to decide which directory belongs to a node.
//
// New directories are CLUSTER/NAME below a parent. Directories from release 0.2.0 are NAME, and are not
// moved.
package statedir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/internal/base/disk"
)

// OwnerFile, in a state directory, has the Node that used it last.
const OwnerFile = "node.json"

// maxOwner limits how many bytes of OwnerFile are read.
const maxOwner = 64 << 10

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

	// Home is the directory's name if the directory is named after a former name of the node. [Claim]
	// sets it.
	Home string `json:"home,omitempty"`

	// Record says how the node has found its files. It is missing in files from before 0.8.0.
	Record Record `json:"record,omitzero"`
}

// Record saves the results of a start that the next start cannot derive. Its paths are absolute.
type Record struct {
	// Named means that a setting has named the peers file. Otherwise Search identifies the
	// places where the node has looked for it.
	Named  bool   `json:"named,omitempty"`
	Search string `json:"search,omitempty"`
	// KeyFile is the key file that the node has found, "" if there is none or a setting names it.
	KeyFile string `json:"key_file,omitempty"`
	// Origin is like Node.Server, but does not depend on the URL's query or on credentials.
	Origin string `json:"origin,omitempty"`
	// Copy is the preferred file for the list of that server.
	Copy string `json:"copy,omitempty"`
	// LabelSet means that Node.Cluster is from a setting, and not in the list.
	LabelSet bool `json:"label_set,omitempty"`
}

// IsZero reports whether there is no record.
func (r Record) IsZero() bool { return r == Record{} }

// isHome reports whether dir is named after the node. A directory that an operator has moved aside is
// not.
func (n Node) isHome(dir string) bool {
	name := filepath.Base(dir)
	return name == n.Name || name == n.Home
}

// Dir is an existing state directory.
type Dir struct {
	Path  string
	Owner Node
	// Nested means that it is CLUSTER/NAME below its parent.
	Nested bool
}

// Scan returns the directories of nodes below parent. A directory that is directly in parent counts
// only if it can be from release 0.2.0, because operators also move and copy directories there. unowned
// are the directories in parent that have the identity of a node but no owner, as that release left
// them.
func Scan(fs disk.FS, parent string) (all []Dir, unowned []string, err error) {
	clusters, err := list(fs, parent)
	if err != nil {
		return nil, nil, err
	}

	var former []Dir
	for _, cluster := range clusters {
		top := filepath.Join(parent, cluster)
		names, err := list(fs, top)
		if err != nil {
			return nil, nil, err
		}

		if owner, err := Owner(fs, top); err == nil && owner.isHome(top) {
			former = append(former, Dir{Path: top, Owner: owner})
		} else if err != nil && slices.Contains(names, "identity.json") {
			unowned = append(unowned, top)
		}
		for _, name := range names {
			dir := filepath.Join(top, name)
			if owner, err := Owner(fs, dir); err == nil {
				all = append(all, Dir{Path: dir, Owner: owner, Nested: true})
			}
		}
	}

	isCopy := func(old Dir) bool {
		return slices.ContainsFunc(all, func(d Dir) bool {
			old.Owner.Record = d.Owner.Record // the copy may be older than the record
			return d.Owner == old.Owner
		})
	}
	return append(all, slices.DeleteFunc(former, isCopy)...), unowned, nil
}

// list returns the names in a directory, none if it does not exist, is not a directory or may not be read.
func list(fs disk.FS, dir string) ([]string, error) {
	names, err := fs.List(dir)
	if err == nil || errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) || !isDir(dir) {
		return names, nil
	}
	return nil, fmt.Errorf("kith: state directory: %w", err)
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err != nil || info.IsDir()
}

// Claim records self as the owner of the directory. The caller has locked it.
func Claim(fs disk.FS, dir string, self Node) error {
	former, _ := Owner(fs, dir) // a new directory has none
	if former.isHome(dir) && !self.isHome(dir) {
		self.Home = filepath.Base(dir)
	}
	if former == self {
		return nil
	}

	b, err := json.Marshal(self)
	if err != nil {
		return err
	}
	return disk.WriteFile(fs, filepath.Join(dir, OwnerFile), append(b, '\n'))
}

// Owner returns the node that has used the directory last. With an error it is zero.
func Owner(fs disk.FS, dir string) (Node, error) {
	f, err := fs.Open(filepath.Join(dir, OwnerFile))
	if err != nil {
		return Node{}, err
	}
	defer f.Close()

	var n Node
	if err := json.NewDecoder(io.NewSectionReader(f, 0, maxOwner)).Decode(&n); err != nil {
		return Node{}, err
	}
	return n, nil
}
