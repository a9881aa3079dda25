package locate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/host"
)

// Local has the files that a node without settings would use on this machine. Commands use it, because
// they often lack the environment of the node that runs beside them.
type Local struct {
	// File is the peers file, regardless of its content. If there is none, FileErr says why; it matches
	// fs.ErrNotExist unless a path of the search is inaccessible.
	File    Choice
	FileErr error
	// List is File, or else the copy of a server's list, which must not be edited. ListErr is like
	// FileErr.
	List    Choice
	ListErr error
	// Key is the key file, which may be missing.
	Key Choice
	// Places are the paths of the search. A new file belongs at the first one.
	Places []string
}

// FindLocal surveys this machine for a command. dirs are the state directories and their parents, in
// which it looks for copies of a server's list. peersPath is the file that the user has named, or "".
func FindLocal(peersPath string, dirs []string) Local {
	machine := host.Real(link.System{})
	id := Identity{Hostname: machine.Name, Addresses: machine.Addresses}
	f := survey(Settings{PeersPath: peersPath, Identity: id}, disk.System{}, false)

	var copies []string
	for _, dir := range dirs {
		names, _ := fs.Glob(os.DirFS(dir), "peers-????????.json") // the pattern is valid
		for _, name := range append(names, fileName) {
			path := filepath.Join(dir, name)
			if file, _ := readFile(path); file.List != nil {
				f.Files[path], copies = file, append(copies, path)
			}
		}
	}
	return f.local(copies)
}

// local decides for a command. copies are the valid copies of all servers' lists.
func (f Facts) local(copies []string) Local {
	l := Local{File: f.found(), FileErr: f.Missing, Places: f.placesAndLast()}
	followed := slices.ContainsFunc(f.Runs, func(r Run) bool { return f.used(r, l.File.Path) && r.Server == "" })

	// A command edits /etc/peers.json only if that file may list this machine, or a node here has used
	// it.
	if last := f.Files[f.Last].List; f.Found == "" && !followed && (last == nil || !f.MayBeListed(last)) {
		l.File = Choice{}
	}
	if l.File.Path != "" {
		l.FileErr = nil
	}
	if file := f.Files[l.File.Path]; file.Refused && file.Written.IsZero() {
		l.File, l.FileErr = Choice{}, file.Err
	}
	l.List, l.ListErr = l.File, l.FileErr

	// If the command has the node's server URL, it knows which copy belongs to the node.
	var own []string
	if file := f.Files[l.File.Path]; f.URL != "" {
		own = filter(f.Copies(), func(path string) bool { return f.Files[path].List != nil })
	} else if file.List != nil && f.Named == "" && !followed { // a node with a server does not update a file that it has found
		own = filter(copies, func(path string) bool {
			return !OtherCluster(f.Files[path].List, file.List) && f.Files[path].Written.After(file.Written)
		})
	}

	_, hasLast := f.Files[f.Last]
	switch missing := errors.Is(l.FileErr, fs.ErrNotExist) && f.Named == ""; {
	case len(own) > 0:
		l.List, l.ListErr = f.newestCopy(own)
	case missing && len(copies) > 0:
		l.List, l.ListErr = f.newestCopy(copies)
	case missing && hasLast:
		l.List, l.ListErr = Choice{f.Last, "there is no other peers file"}, nil
	}

	l.Key = f.localKey(l).Choice
	return l
}

// newestCopy returns the newest of the files, or an error if they belong to different clusters.
func (f Facts) newestCopy(paths []string) (Choice, error) {
	newest := slices.MaxFunc(paths, func(a, b string) int { return f.Files[a].Written.Compare(f.Files[b].Written) })
	others := filter(paths, func(path string) bool { return OtherCluster(f.Files[path].List, f.Files[newest].List) })
	if len(others) > 0 {
		return Choice{}, fmt.Errorf("this machine has the lists of several clusters: set $PEERS_SYNC_URL as for the node, or name one of %s",
			strings.Join(append(others, newest), ", "))
	}
	return Choice{newest, "it is the newest copy of the list of a server"}, nil
}

func (f Facts) localKey(l Local) Key {
	if f.GivenKey != nil {
		return *f.GivenKey
	}
	if l.List.Path != "" && (l.List.Path == l.File.Path || l.List.Path == f.Last) {
		return f.fileKey(l.List.Path)
	}

	// A node that joins, or has a server, has a key and no peers file.
	if key := f.firstKey(l.File.Path, f.Files[l.List.Path].List); key.IsKey {
		return key
	}
	return f.fileKey(cmp.Or(f.Named, f.Default))
}
