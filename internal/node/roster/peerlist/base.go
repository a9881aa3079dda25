package peerlist

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/raft/statedir"
	"github.com/kith-go/kith/peers"
)

// BaseFile is the name of the file in the state directory that contains a Base.
const BaseFile = statedir.PeersBaseFile

// Base contains the peers lists that a node stores for its next start. The node can do without it.
type Base struct {
	// Read is the node's own list. Agreed is the cluster's last list that contained this node.
	Read   *peers.Peers `json:"read"`
	Agreed *peers.Peers `json:"agreed,omitempty"`
	// Discovered means that Read comes from package discovery, and that no cluster has confirmed it.
	Discovered bool `json:"discovered,omitempty"`
	// Restored is the cluster's list at the last restore or recovery; see [Reconciler.Expected].
	Restored *peers.Peers `json:"restored,omitempty"`
	// Seeds are the addresses to join of a node that has no list of its own; see [Base.MayBeCopy].
	Seeds []string `json:"seeds,omitempty"`
}

// LoadBase returns the Base in a state directory, or the zero value if there is none.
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
