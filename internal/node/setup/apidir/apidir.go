// Package apidir manages the files through which programs find the HTTP API of a node that runs as
// the same user.
//
// The socket and the token are in the node's home. The home is the node's state directory or, if it
// has none, a temporary run directory. [Scan] searches the default parent of the state directories.
// A node whose state directory is elsewhere creates a run directory in that parent, which only
// points to its home.
//
// A run directory is locked while its node runs. It is removed when the node ends. After a crash,
// the next node that creates a run directory removes it.
package apidir

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/raft/statedir"
)

// Files in the home of a node.
const (
	// SocketFile is the unix socket, which grants all rights.
	SocketFile = "http.sock"
	// TokenFile has the token for TCP, if the server has generated a token.
	TokenFile = "http.token"

	// urlFile contains Entry.URL, followed by socketOnly if Entry.SocketOnly is set. Commands find a
	// home by this file.
	urlFile    = "http.url"
	socketOnly = "\nsocket only"

	// entryFile has the Entry.
	entryFile = "http.json"
	lockFile  = "lock"
	runPrefix = "run-"
)

// Entry describes the API of a node that runs, or has run, on this machine.
type Entry struct {
	// Name is the name of the node, and Cluster is the name of its cluster.
	Name    string `json:"name"`
	Cluster string `json:"cluster"`
	// Peers is the absolute path of its peers file, and Key the fingerprint of its key. Each may be "".
	Peers string `json:"peers,omitempty"`
	Key   string `json:"key,omitempty"`

	// Home is the directory that has the token.
	Home string `json:"home"`
	// Socket is the path of the unix socket, "" if the server could not create one.
	Socket string `json:"socket"`
	// URL is the address of the API over TCP, "" if there is none.
	URL string `json:"url,omitempty"`
	// SocketOnly means that the API requires a token over TCP. Commands then use only the socket,
	// even while the node is down, because any user of the machine could listen on the free TCP
	// address and pose as the node.
	SocketOnly bool `json:"socket_only,omitempty"`

	// Secondary is set by [Scan] for nodes whose home is elsewhere, and for nodes that have neither
	// a state directory nor a token. Such nodes are often experiments that run beside the real
	// node.
	Secondary bool `json:"-"`
}

// Transient reports whether the node's home is a run directory: after a restart, the node has a
// different home.
func (e Entry) Transient() bool {
	return strings.HasPrefix(filepath.Base(e.Home), runPrefix) && isUsedRunDir(e.Home)
}

// SameCluster reports whether two nodes certainly are configured for the same cluster.
func (e Entry) SameCluster(other Entry) bool {
	return e.Cluster == other.Cluster && (e.Peers != "" && e.Peers == other.Peers || e.Key != "" && e.Key == other.Key)
}

// Scan returns the entries in parent and the two levels below it. It skips what it cannot read.
func Scan(parent string) (all []Entry) {
	for _, dir := range dirsWith(parent, urlFile) {
		if e, err := readHome(dir); err == nil {
			all = append(all, e)
		}
	}

	runs, _ := fs.Glob(os.DirFS(parent), runPrefix+"*") // the pattern is valid
	for _, name := range runs {
		dir := filepath.Join(parent, name)
		if e, err := readEntry(dir); err == nil && !exists(filepath.Join(dir, urlFile)) {
			e.Secondary = true
			all = append(all, e)
		}
	}
	return all
}

// dirsWith returns the directories that contain a file, from parent to two levels below it.
func dirsWith(parent, file string) (dirs []string) {
	if parent == "" {
		return nil
	}

	top := []string{filepath.Clean(parent)}
	below := subdirs(top)
	return slices.DeleteFunc(slices.Concat(top, below, subdirs(below)), func(dir string) bool {
		return !exists(filepath.Join(dir, file))
	})
}

// subdirs returns the directories and symbolic links in parents. Unlike a glob it spends no system call
// on other files, of which /var/lib has many.
func subdirs(parents []string) (dirs []string) {
	for _, parent := range parents {
		entries, _ := os.ReadDir(parent) // skips what it cannot read
		for _, e := range entries {
			if e.Type()&(fs.ModeDir|fs.ModeSymlink|fs.ModeIrregular) != 0 { // a junction of Windows is irregular
				dirs = append(dirs, filepath.Join(parent, e.Name()))
			}
		}
	}
	return dirs
}

// readHome returns the entry of the node whose home is dir.
func readHome(dir string) (Entry, error) {
	text, err := os.ReadFile(filepath.Join(dir, urlFile))
	if err != nil {
		return Entry{}, err
	}

	e, _ := readEntry(dir) // the URL is enough
	if e.Home == "" || e.Socket == filepath.Join(e.Home, SocketFile) {
		e.Socket = filepath.Join(dir, SocketFile) // the node may see this directory under another path, as in a container
	}
	e.Home = dir
	e.URL, e.SocketOnly = strings.CutSuffix(strings.TrimRight(string(text), "\n"), socketOnly)
	e.addOwner()
	return e, nil
}

// addOwner completes e with what its state directory says about the node.
func (e *Entry) addOwner() {
	if owner, err := statedir.Owner(disk.System{}, e.Home); err == nil {
		e.Name, e.Peers, e.Key = owner.Name, owner.Peers, owner.Key
	}
}

func readEntry(dir string) (e Entry, err error) {
	text, err := os.ReadFile(filepath.Join(dir, entryFile))
	if err == nil {
		err = json.Unmarshal(text, &e)
	}
	if err != nil {
		return Entry{}, err
	}
	return e, nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// TempParent returns this user's fallback parent for run directories, below temp. It is used if the
// parent of the state directories is not writable.
func TempParent(temp string) string {
	return filepath.Join(temp, fmt.Sprint("kith-", os.Geteuid()))
}

// CheckPrivate returns an error unless dir is a directory that no other user can change. The check
// is needed because any user could have created the directory that [TempParent] returns.
func CheckPrivate(dir string) error {
	info, err := safefile.Check(dir)
	if err == nil && (!info.IsDir() || runtime.GOOS != "windows" && info.Mode().Perm()&0o022 != 0) {
		return fmt.Errorf("%s is not a directory of this user alone", dir)
	}
	return err
}
