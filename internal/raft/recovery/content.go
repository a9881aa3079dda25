package recovery

import (
	"io"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/internal/raft/statedir"
)

// Kind classifies the content of a directory.
type Kind int

// The kinds.
const (
	NoState    Kind = iota // a node would start empty
	Used                   // a member's state, which may be damaged
	Restored               // a complete restore, in a directory that no node has used
	Unfinished             // a restore or recovery has begun, and there is no other member's identity
	Abandoned              // a restore or recovery has begun, and the former state is still in place
)

// Content describes a directory.
type Content struct {
	Dir  string
	Kind Kind
	// Name is the node that a restore is for. It is "" if the restore has not recorded that yet.
	Name string
	// Files are the names that make up a complete restore. The identity file comes last.
	Files []string
}

// IsFor reports whether c is a complete or unfinished restore that may be for this node.
func (c Content) IsFor(name string) bool {
	return (c.Kind == Restored || c.Kind == Unfinished) && (c.Name == name || c.Name == "")
}

// Leftovers returns the paths that an [Abandoned] restore may have written.
func (c Content) Leftovers() []string {
	return []string{filepath.Join(c.Dir, newDir), filepath.Join(c.Dir, intentFile)}
}

// BaseDir returns the directory in which a restore has its peers list at present. It blocks for the disk.
func (c Content) BaseDir(fs disk.FS) string {
	if staged := list(fs, filepath.Join(c.Dir, newDir)); c.Kind == Unfinished && staged.has(statedir.PeersBaseFile) {
		return staged.dir
	}
	return c.Dir
}

// Inspect describes a directory. One that is missing or unreadable has [NoState]. Inspect changes
// nothing, takes no lock, and blocks for the disk.
func Inspect(fs disk.FS, dir string) Content { return list(fs, dir).content() }

// Find returns the restores for a node in root and up to two levels below, root first. It skips
// directories that were set aside with the suffix ".old", and the snapshots of a file server.
// It blocks for the disk.
func Find(fs disk.FS, root, name string) []Content { return list(fs, root).find(name, 2) }

// listing is a directory and the names in it.
type listing struct {
	fs    disk.FS
	dir   string
	names []string
}

func list(fs disk.FS, dir string) listing {
	names, _ := fs.List(dir) // a directory that cannot be read shows no restore
	return listing{fs, dir, names}
}

func (l listing) child(name string) listing { return list(l.fs, filepath.Join(l.dir, name)) }

func (l listing) has(name string) bool { return slices.Contains(l.names, name) }

func (l listing) find(node string, depth int) (found []Content) {
	c := l.content()
	if c.IsFor(node) {
		found = append(found, c)
	}
	if depth == 0 {
		return found
	}

	// A program may keep many files here. In a large directory, only the node's name is searched.
	const large = 64
	for _, name := range l.names {
		if depth == 1 && len(l.names) > large && !strings.HasPrefix(name, url.PathEscape(node)) {
			continue
		}
		staged := name == newDir && (c.Kind == Unfinished || c.Kind == Abandoned)
		if !staged && !strings.HasSuffix(name, ".old") && !isOfVolume(name) {
			found = append(found, l.child(name).find(node, depth-1)...)
		}
	}
	return found
}

func (l listing) content() Content {
	if name, ok := l.begunFor(); ok {
		if l.hasMember() {
			return Content{Dir: l.dir, Kind: Abandoned, Name: name}
		}
		return Content{Dir: l.dir, Kind: Unfinished, Name: name}
	}

	if name, ok := l.restoredFor(); ok {
		files := append(store.StateFiles(), statedir.PeersBaseFile, identityFile)
		files = slices.DeleteFunc(files, func(name string) bool { return !l.has(name) })
		return Content{Dir: l.dir, Kind: Restored, Name: name, Files: files}
	}

	if l.hasStateFiles() || l.hasMember() {
		return Content{Dir: l.dir, Kind: Used}
	}
	return Content{Dir: l.dir}
}

func (l listing) hasStateFiles() bool { return slices.ContainsFunc(store.StateFiles(), l.has) }

// hasMember reports whether the directory has an identity that is a member's, or unreadable.
func (l listing) hasMember() bool {
	if !l.has(identityFile) {
		return false
	}
	id, _, err := bootstrap.InDirectory(l.fs, l.dir).Load()
	return err != nil || id.Record != nil
}

// restoredFor returns the name in an identity that a restore has written, and that no node has used
// yet.
func (l listing) restoredFor() (name string, ok bool) {
	if !l.has(identityFile) || l.has(statedir.OwnerFile) {
		return "", false
	}
	id, _, err := bootstrap.InDirectory(l.fs, l.dir).Load()
	return id.Name, err == nil && id.BeganWithData()
}

// begunFor returns the name of the node for which a restore or recovery has begun, but not
// finished. A directory named newDir alone proves nothing, because a cluster, a node or one of the
// program's files may have that name.
func (l listing) begunFor() (name string, ok bool) {
	if l.has(intentFile) {
		return l.intent(), true
	}
	if !l.has(newDir) {
		return "", false
	}

	staged := l.child(newDir)
	if staged.has(lockFile) { // it is a state directory itself
		return "", false
	}
	if name, ok := staged.restoredFor(); ok {
		return name, true
	}

	// Releases up to 0.9.0 write no intentFile. Only a restore or recovery command leaves a lock
	// file without an owner file.
	return "", staged.hasStateFiles() && l.has(lockFile) && !l.has(statedir.OwnerFile)
}

// intent returns the name in intentFile, "" if that is incomplete or unreadable.
func (l listing) intent() string {
	const limit = 64 << 10

	f, err := l.fs.Open(filepath.Join(l.dir, intentFile))
	if err != nil {
		return ""
	}
	defer f.Close()

	text, _ := io.ReadAll(io.NewSectionReader(f, 0, limit)) // after an error, the line has no newline
	if name, whole := strings.CutSuffix(string(text), "\n"); whole {
		return name
	}
	return ""
}
