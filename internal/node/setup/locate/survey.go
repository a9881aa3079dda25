package locate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/net/secret"
	"github.com/kith-go/kith/internal/node/raftnode"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/raft/statedir"
	"github.com/kith-go/kith/peers"
)

// Survey reads the environment, the peers files, the keys, and the state directories in files. It
// changes nothing, and blocks on disk I/O. It records read errors in the facts.
func Survey(s Settings, files disk.FS) Facts { return survey(s, files, true) }

// survey implements Survey. Unless starts is set, it does not read keys from pipes, which can be read
// only once.
func survey(s Settings, files disk.FS, starts bool) Facts {
	f := Facts{Settings: s, GivenKey: readGivenKey(s.Key, starts)}
	told, _ := strconv.ParseBool(os.Getenv("KITH_STANDALONE")) // an invalid value counts as false
	f.Standalone = (s.Standalone || told) && !s.NoBootstrap && !s.Observer
	f.anonymous = s.Standalone && f.Standalone && !s.isNamed() && s.Dir == "" && !s.Joins

	if s.Peers == nil {
		f.search()
		f.Keys = f.readKeys(starts)
		f.URL, f.APIKey, _ = peers.SyncEnv() // it fails only if a variable is empty
		f.Token = os.Getenv("PEERS_SYNC_TOKEN")
	}
	return f.Refresh(files)
}

// Refresh returns the facts with the present content of the peers files and state directories.
func (f Facts) Refresh(files disk.FS) Facts {
	f.readState(files)
	f.readRecordedKeys()
	return f.RefreshFiles()
}

// RefreshFiles returns the facts with the present content of the peers files.
func (f Facts) RefreshFiles() Facts {
	dir, _ := os.Getwd() // "" if it was deleted
	f.WorkDir = WorkDir(dir)

	paths := append(slices.Clone(f.Places), f.Last)
	if f.URL != "" {
		paths = append(paths, f.privateCopy())
	}

	former := f.Files
	f.Files = make(map[string]File)
	for _, path := range paths {
		if _, done := f.Files[path]; done {
			continue
		}
		if file, exists := readFile(path); exists {
			f.Files[path] = file
		} else if path == f.Found && former[path].Refused {
			f.Files[path] = former[path]
		} else if path == f.Last && isLink(path) {
			f.Files[path] = File{Err: fmt.Errorf("%s is a link to a file that is missing or out of reach", path)}
		}
	}
	return f
}

// search looks for the first peers file.
func (f *Facts) search() {
	f.Named, f.Places, f.Default = cmp.Or(f.PeersPath, os.Getenv("PEERS_PATH")), peers.SearchPaths(), peers.Path()
	f.Standard, f.Etc = peers.DefaultPaths(), filepath.Join(string(filepath.Separator), "etc", fileName)
	if f.Named == "" {
		f.Last = f.Etc
	}

	var err error
	if f.PeersPath == "" {
		f.Found, err = peers.Find()
	} else {
		f.Found, f.Places = f.PeersPath, []string{f.PeersPath}
		if _, err = os.Stat(f.PeersPath); err != nil {
			err = fmt.Errorf("peers: Config.PeersPath: %w", redact.Input(err, f.PeersPath))
		}
	}

	if errors.Is(err, fs.ErrNotExist) {
		f.Found, f.Missing = "", err
	} else if failed, ok := errors.AsType[*fs.PathError](err); ok { // an inaccessible file may exist
		f.Found, f.Files = failed.Path, map[string]File{failed.Path: {Err: err, Refused: true}}
	}
}

// abs is filepath.Abs, but keeps "" and a path that it cannot complete.
func abs(path string) string {
	if full, err := filepath.Abs(path); path != "" && err == nil {
		return full
	}
	return path
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// readFile returns false if there is no file at path, or if its directory cannot be examined.
func readFile(path string) (File, bool) {
	info, err := os.Stat(path)
	if err != nil {
		return File{}, false
	}

	file := File{Written: info.ModTime()}
	if file.Err = peerlist.CheckFile(path); file.Err != nil {
		file.Refused = true
		return file, true
	}

	list, err := peers.LoadFrom(path)
	if err == nil {
		err = list.Validate()
	}
	if file.Err, file.Alien = err, len(list.Peers) == 0; err == nil {
		file.List = list
	}
	return file, true
}

func readGivenKey(text string, pipes bool) *Key {
	if text != "" {
		key, err := clusterkey.Parse(text)
		return &Key{Reason: "Config.Key (--key-file) is set", Key: key, Err: err}
	}

	path := os.Getenv("KITH_KEY_FILE")
	if path == "" {
		return nil
	}

	key := &Key{Choice: Choice{path, "$KITH_KEY_FILE names it"}}
	if pipes || isRegular(path) {
		if key.Key, key.Err = secret.Load(path); key.Err != nil {
			key.Err = fmt.Errorf("kith: $KITH_KEY_FILE: %w", key.Err)
		}
	}
	return key
}

func isLink(path string) bool {
	_, err := os.Readlink(path)
	return err == nil
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func (f Facts) readKeys(pipes bool) map[string]Key {
	keys := make(map[string]Key)
	for _, place := range slices.Concat(f.Places, f.Standard, []string{f.Etc}) {
		path := keyBeside(place)
		if _, done := keys[path]; done {
			continue
		}
		if _, err := os.Lstat(path); err != nil { // an inaccessible directory holds no key for this user
			continue
		}

		// A pipe can be read only once, and may be another program's.
		regular := isRegular(path)
		if !regular && (!pipes || f.GivenKey != nil || place != cmp.Or(f.Found, f.Named, f.Default)) {
			continue
		}

		key, err := secret.Load(path)
		switch {
		case err == nil:
			keys[path] = Key{Path: path, Key: key, IsKey: true}
		case !errors.Is(err, fs.ErrNotExist):
			err = fmt.Errorf("kith: the key beside %s: %w", place, err)
			if uid := os.Geteuid(); uid > 0 && errors.Is(err, fs.ErrPermission) {
				err = fmt.Errorf("%w; unless another user's node needs it, run `chown %d %s`", err, uid, phrase.Operands(path))
			}
			keys[path] = Key{Path: path, Err: err, IsKey: regular && secret.IsKeyFile(path)}
		}
	}
	return keys
}

// readRecordedKeys adds the key files that f.Runs record, unless they are gone or are pipes.
func (f *Facts) readRecordedKeys() {
	keys := make(map[string]Key)
	for _, run := range f.Runs {
		path := run.Record.KeyFile
		if info, err := os.Stat(path); f.GivenKey == nil && (errors.Is(err, fs.ErrPermission) || err == nil && info.Mode().IsRegular()) {
			key := Key{Path: path, IsKey: true}
			if key.Key, key.Err = secret.Load(path); key.Err != nil {
				key.Err = fmt.Errorf("kith: the key of the last run: %w", key.Err)
			}
			keys[path] = key
		}
	}

	maps.Copy(keys, f.Keys)
	f.Keys = keys
}

// readState reads the state directories.
func (f *Facts) readState(files disk.FS) {
	f.Runs, f.Unowned, f.Elsewhere = nil, nil, nil
	f.ParentIsSet = os.Getenv("STATE_DIRECTORY") != "" || os.Getenv("XDG_STATE_HOME") != "" && os.Geteuid() != 0
	f.Parent, f.ParentErr = statedir.Parent(os.Geteuid())
	f.Parent = abs(f.Parent)

	var dirs []statedir.Dir
	switch {
	case f.Dir != "":
		owner, _ := statedir.Owner(files, f.Dir) // a new directory has none
		dirs = []statedir.Dir{{Path: f.Dir, Owner: owner}}
	case f.Observer:
		return
	case f.ParentErr == nil:
		dirs, f.Unowned, f.ParentErr = statedir.Scan(files, f.Parent)
	}

	for _, dir := range dirs {
		run := readRun(files, dir)
		// A machine may have many nodes with long lists.
		if f.Dir != "" || f.URL != "" || f.Name == "" || f.Name == run.Name {
			run.Base, _ = peerlist.LoadBase(files, filepath.Clean(dir.Path)) // Start reports a damaged list
		}
		f.Runs = append(f.Runs, run)
	}

	if f.Dir == "" || dirs[0].Owner.Name == "" {
		f.readElsewhere(files)
	}
}

// readElsewhere reads the state directories that this node would have had with other settings.
func (f *Facts) readElsewhere(files disk.FS) {
	parents := []string{f.Parent, statedir.SystemParent}
	if dir := os.Getenv("XDG_STATE_HOME"); dir != "" {
		parents = append(parents, statedir.XDGParent(dir))
	}
	if home, err := os.UserHomeDir(); err == nil {
		parents = append(parents, statedir.HomeParent(home))
	}

	for i, parent := range parents {
		if parent = abs(parent); parent == "" || i > 0 && parent == f.Parent {
			continue
		}
		if owner, err := statedir.Owner(files, parent); err == nil { // Config.Dir has named the parent itself
			f.Elsewhere = append(f.Elsewhere, readRun(files, statedir.Dir{Path: parent, Owner: owner}))
		}
		if i == 0 && f.Dir == "" {
			continue
		}

		dirs, _, _ := statedir.Scan(files, parent) // errors do not matter: this node does not use that directory
		for _, dir := range dirs {
			f.Elsewhere = append(f.Elsewhere, readRun(files, dir))
		}
	}
}

func readRun(files disk.FS, dir statedir.Dir) Run {
	return Run{
		Node:      dir.Owner,
		Dir:       dir.Path,
		Nested:    dir.Nested,
		ClusterID: raftnode.ClusterIn(files, dir.Path),
		FileGone:  dir.Owner.Peers != "" && !exists(dir.Owner.Peers),
	}
}

// StateParents returns the directories that may contain the state directories of this user's nodes, the
// most specific one first. system is the parent for nodes that run as root.
func StateParents(getenv func(string) string, system string) []string {
	home := getenv("HOME")
	if runtime.GOOS == "windows" {
		home = getenv("USERPROFILE")
	}

	parents := append(filepath.SplitList(getenv("STATE_DIRECTORY")), system)
	switch state := getenv("XDG_STATE_HOME"); {
	case os.Geteuid() == 0:
	case state != "":
		parents = append(parents, statedir.XDGParent(state))
	case home != "":
		parents = append(parents, statedir.HomeParent(home))
	}
	return slices.DeleteFunc(parents, func(parent string) bool { return parent == "" })
}
