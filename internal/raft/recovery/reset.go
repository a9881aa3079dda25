package recovery

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/internal/raft/statedir"
)

// Reset sets aside the state in the directory of a node that does not run, so that it starts as a
// new node. The state may be damaged. Reset calls confirm before it changes anything, and returns
// its error. It returns a pattern that matches the renamed files.
//
// A directory without state is an error: if the path is wrong, the node still has its state. After
// an interruption, another call completes the change.
func Reset(path string, confirm func() error) (former string, err error) {
	// An interrupted restore is state, too: OpenDirectory would complete it.
	names := append(store.StateFiles(), identityFile, newDir, intentFile)
	if !slices.ContainsFunc(names, func(name string) bool { return exists(filepath.Join(path, name)) }) {
		return "", fmt.Errorf("%s has no state of a node: nothing was changed%s", path, statesBelow(path))
	}

	l, err := lock(path)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, l.Close()) }()

	if err := confirm(); err != nil {
		return "", err
	}
	if err := discardStaged(path); err != nil {
		return "", err
	}

	// If the node kept its stored lists (peerlist.Base), it would mistake its peers file for an
	// edit of the new cluster's list (S18).
	state := append([]string{statedir.PeersBaseFile, statedir.AddressesFile}, store.StateFiles()...)
	mark, err := bootstrap.InDirectory(disk.System{}, path, state...).SetAside()
	if err != nil {
		return "", err
	}
	return filepath.Join(path, "*"+mark), nil
}
