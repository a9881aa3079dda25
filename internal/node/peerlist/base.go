package peerlist

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/internal/storage/statedir"
	"github.com/kith-go/kith/peers"
)

// BaseFile is the name of the file in the state directory that contains a Base.
const BaseFile = statedir.PeersBaseFile

// Base is the content of a node's peers file that the cluster knows. What the file has now is an edit of that (S18).
type Base struct {
	Read *peers.Peers `json:"read"`
	// Writing is what this node was about to write to the file. After a crash the file contains either.
	Writing *peers.Peers `json:"writing,omitempty"`
	// Proposed is the content whose edits this node has proposed to the cluster. After a crash the cluster knows either.
	Proposed *peers.Peers `json:"proposed,omitempty"`
	// Revision is the last one at which this node had no edit or was about to propose it. Agreed is the list of the cluster
	// then, or the last one that had this node. Release 0.3.0 ignores and drops both.
	Agreed   *peers.Peers `json:"agreed,omitempty"`
	Revision uint64       `json:"revision,omitempty"`
	// Served are the peers that a server has listed; see comparison. Releases before 0.7.0 ignore and drop it.
	Served []string `json:"served,omitempty"`
	// Discovered means that Read comes from package discovery, and that no cluster has confirmed it.
	// Releases before 0.8.0 ignore and drop it.
	Discovered bool `json:"discovered,omitempty"`

	FileRecord
}

// LoadBase returns the base in a state directory, the zero one if there is none.
func LoadBase(fs disk.FS, dir string) (Base, error) {
	var base Base
	f, err := fs.Open(filepath.Join(dir, BaseFile))
	if errors.Is(err, os.ErrNotExist) {
		return base, nil
	}
	if err != nil {
		return base, fmt.Errorf("kith: the former peers list: %w", err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return base, fmt.Errorf("kith: the former peers list: %w", err)
	}
	text, err := io.ReadAll(io.NewSectionReader(f, 0, size))
	if err == nil {
		err = json.Unmarshal(text, &base)
	}
	if err != nil {
		return Base{}, &damagedBaseError{err}
	}
	return base, nil
}

// damagedBaseError is the error of a base that cannot be read. The node can do without it.
type damagedBaseError struct{ error }

// Save replaces the base in a state directory.
func (b Base) Save(fs disk.FS, dir string) error {
	text, err := json.Marshal(b)
	if err != nil {
		return err
	}
	return disk.WriteFile(fs, filepath.Join(dir, BaseFile), text)
}

// Same reports whether two lists have the same entries.
func Same(a, b *peers.Peers) bool { return a.Diff(b).Empty() && sameInfo(a, b) }

// ByName returns the entries of a list, not copies, for many look-ups.
func ByName(list *peers.Peers) map[string]*peers.Peer {
	named := make(map[string]*peers.Peer, len(list.Peers))
	for _, p := range list.Peers {
		named[p.Name] = p
	}
	return named
}

func sameInfo(a, b *peers.Peers) bool {
	if len(a.Info) == 0 && len(b.Info) == 0 {
		return true
	}
	x, _ := json.Marshal(a.Info)
	y, _ := json.Marshal(b.Info)
	return string(x) == string(y)
}
