package peerlist

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/kith-go/kith/internal/redact"
	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/internal/storage/safefile"
	"github.com/kith-go/kith/internal/storage/statedir"
	"github.com/kith-go/kith/peers"
)

// ErrNoPeers means that there is no peers list, although the node belongs to a cluster.
var ErrNoPeers = errors.New("kith: no peers list")

// searchRemedy follows an error about a file that was found by searching.
const searchRemedy = "if that file belongs to another program, name the peers file with Config.PeersPath (kith agent --peers) or $PEERS_PATH"

// InvalidFileError is the error of a peers file that exists, and cannot be read or has no valid list.
type InvalidFileError struct {
	Path string
	Err  error
	// searched means that the file was found by searching, and may be another program's.
	searched bool
}

// Error implements error.
func (e *InvalidFileError) Error() string {
	if e.searched {
		return fmt.Sprintf("kith: %v\n%s", e.Err, searchRemedy)
	}
	return "kith: " + e.Err.Error()
}

// Unwrap returns Err.
func (e *InvalidFileError) Unwrap() error { return e.Err }

// Config says where to look for the list.
type Config struct {
	Peers *peers.Peers // the list itself; then nothing else matters
	Path  string       // of the peers file, "" for the usual paths
	Dir   string       // keeps a copy of a server's list if no peers file can
	// Standalone permits a node without a list in spite of signs that it belongs to a cluster; ClusterSign names
	// the configuration field that is such a sign, "" if there is none.
	Standalone  bool
	ClusterSign string
	Anonymous   bool   // standalone for good, and without a name, a PID or a directory
	Name        string // of a standalone node, "" for the host's
	Self        Self
	FS          disk.FS
	Client      *http.Client // for a server, nil for the default
	Log         *slog.Logger
	// Members: see peers.Syncer.SetMembers. It may be nil.
	Members func(current *peers.Peers) *peers.Peers
}

// Source is where the list comes from.
type Source struct {
	// Path is that of the peers file, "" without one. The node finds its key and its state directory
	// by it. With a server, the file may be missing or another cluster's.
	Path string
	// Server identifies the server, and Copy is the preferred file for its list. Both are "" without one.
	Server, Copy string

	Syncer     *peers.Syncer
	Standalone bool
	changes    iter.Seq2[peers.Change, error] // nil if the source never changes by itself
}

// Open finds the source and reads the first list. ctx bounds that; running is the context of the later changes,
// which Follow delivers. If a server fails and there is no copy, Open returns the source with the error.
func Open(ctx, running context.Context, cfg Config) (Source, *peers.Peers, error) {
	if cfg.Peers != nil {
		return Source{}, cfg.Peers, nil
	}
	path := cfg.Path
	var missing error
	if path == "" {
		path, missing = peers.Find()
	} else if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		path, missing = "", fmt.Errorf("peers: Config.PeersPath: %w", redact.Input(err, path))
	}
	unusable := cfg.checkFound(path)
	if missing != nil && !errors.Is(missing, fs.ErrNotExist) {
		unusable = fmt.Errorf("kith: %w", missing)
	}

	url, apikey, err := peers.SyncEnv()
	if unusable != nil {
		if url == "" || !cfg.runsWithoutFile(serverID(url, apikey)) {
			return Source{}, nil, unusable
		}
		cfg.Log.Warn("ignoring a peers file that this user may not use, because the list comes from a server", "error", unusable)
		path = ""
	}

	switch {
	case url != "" && path == "" && cfg.wantsNoList():
		cfg.Log.Warn("ignoring $PEERS_SYNC_URL, because Config.Standalone is set and Config.PeersPath names a missing file")
	case url != "" && err != nil:
		return Source{}, nil, fmt.Errorf("kith: %w", err)
	case url != "":
		return cfg.openServer(ctx, running, url, apikey, path)
	case path != "":
		return cfg.openFile(running, path)
	}
	return cfg.openStandalone(missing)
}

// namedPath returns the peers file that the user has named, "" if the node searches for one.
func (cfg Config) namedPath() string {
	if paths := peers.SearchPaths(); cfg.Path == "" && len(paths) == 1 { // $PEERS_PATH
		return paths[0]
	}
	return cfg.Path
}

// checkFound is checkFile for the node's peers file, "" if there is none.
func (cfg Config) checkFound(path string) error {
	if path == "" {
		return nil
	}

	err := checkFile(path)
	if err != nil && cfg.namedPath() == "" {
		err = fmt.Errorf("%w\n%s", err, searchRemedy)
	}
	return err
}

// runsWithoutFile reports whether the node has had a list from a server before, and has needed no
// peers file for that. Any other node may find its key and its state only by such a file.
func (cfg Config) runsWithoutFile(server string) bool {
	runs, without := cfg.Self.Runs(), peers.Path()
	wasFound := func(path string) bool { return path != without && anyUsed(runs, path) }
	if cfg.namedPath() != "" || slices.ContainsFunc(peers.SearchPaths(), wasFound) {
		return false
	}

	_, err := loadFile(cfg.privateCopy(server)) // an observer stores nothing else
	return err == nil || anyUsed(runs, without)
}

// wantsNoList reports whether a missing peers file was named to keep the node alone, as unit tests
// do. A node that has run with that file and a list has only lost its copy.
func (cfg Config) wantsNoList() bool {
	return cfg.Anonymous && cfg.Path != "" && !anyUsed(cfg.Self.Runs(), cfg.Path)
}

// File returns the file at path as a source.
func File(running context.Context, path string) Source {
	return Source{Path: path, changes: peers.Watch(running, path)}
}

func (cfg Config) openFile(running context.Context, path string) (Source, *peers.Peers, error) {
	list, err := peers.LoadFrom(path)
	if err == nil {
		err = list.Validate()
	}
	if err != nil {
		return Source{}, nil, &InvalidFileError{Path: path, Err: err, searched: cfg.Path == "" && len(list.Peers) == 0}
	}

	for _, w := range list.Warnings() {
		cfg.Log.Warn("questionable entry in the peers file", "path", path, "fault", w.String())
	}
	return File(running, path), list, nil
}

// loadFile returns the valid list in a file that checkFile accepts.
func loadFile(path string) (*peers.Peers, error) {
	if err := checkFile(path); err != nil {
		return nil, err
	}
	list, err := peers.LoadFrom(path)
	if err != nil {
		return nil, err
	}
	return list, list.Validate()
}

// checkFile rejects a peers file that another user may have created: it decides which cluster this node joins.
func checkFile(path string) error {
	info, err := safefile.Check(path)
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file (%v): give the path of one", path, info.Mode())
	}
	if err != nil {
		return fmt.Errorf("kith: peers file: %w", err)
	}
	return nil
}

// openStandalone returns the list of a cluster of one on loopback. It fails if there is any sign that
// the node belongs to a cluster: replicas that lack their peers file must not each become a leader.
func (cfg Config) openStandalone(missing error) (Source, *peers.Peers, error) {
	paths := peers.SearchPaths()
	if cfg.Path != "" {
		paths = []string{cfg.Path}
	}
	sign := cfg.ClusterSign
	if sign == "" {
		sign = statedir.Evidence(cfg.FS, "", paths)
	}
	if sign != "" && !cfg.Standalone {
		return Source{}, nil, fmt.Errorf("%w: %w; this node belongs to a cluster, because %s: provide the file, "+
			"or set Config.Standalone (kith agent --standalone) for a cluster of one", ErrNoPeers, missing, sign)
	}
	list, err := standaloneList(cfg.Name)
	if err != nil {
		return Source{}, nil, err
	}
	for i, path := range paths {
		paths[i] = redact.Value(path)
	}
	cfg.Log.Warn("no peers file: starting standalone, a cluster of one on loopback", "looked_in", paths)
	return Source{Standalone: true}, list, nil
}

func standaloneList(name string) (*peers.Peers, error) {
	host, _ := os.Hostname()
	host, _, _ = strings.Cut(host, ".")
	name = cmp.Or(name, host, "local")
	self := &peers.Peer{PID: 1, Name: name, IPAddr: "127.0.0.1", Port: 1}
	list := &peers.Peers{Peers: []*peers.Peer{self}}
	if err := list.Validate(); err != nil { // of the name; the rest is valid
		return nil, fmt.Errorf("kith: Config.Name: %w", err)
	}
	self.Port = 0 // chosen by the system
	return list, nil
}

// openServer reads the list from a server, or from its last good copy while the server is
// unavailable. found is the peers file, "" if there is none.
func (cfg Config) openServer(ctx, running context.Context, url, apikey, found string) (Source, *peers.Peers, error) {
	runs := cfg.Self.Runs()
	source := Source{Server: serverID(url, apikey)}
	source.Path = cmp.Or(cfg.namedPath(), homePath(found, source.Server, runs))
	copies := cfg.newCopies(source, found, runs)
	if dir := filepath.Dir(copies.private); copies.named == "" && safefile.CheckLinks(dir) == nil {
		_ = cfg.FS.MkdirAll(dir) // with the mode of a state directory; the Syncer reports a failure
	}

	s, err := peers.NewSyncer(peers.SyncerConfig{
		URL:    url,
		APIKey: apikey,
		Paths:  copies,
		Client: cfg.Client,
		Logger: cfg.Log,
	})
	if err != nil {
		return Source{}, nil, fmt.Errorf("kith: %w", err)
	}
	s.SetMembers(cfg.Members)
	err = s.Once(ctx)

	list := s.Current()
	source.Syncer, source.changes, source.Copy = s, s.Updates(running), cmp.Or(copies.Paths(list)...)
	if found != "" && found != source.Copy {
		cfg.Log.Warn("ignoring a peers file that is invalid or belongs to another cluster", "path", found, "copy", source.Copy,
			"remedy", "correct the file, or name this node's own file with $PEERS_PATH")
	}
	if list == nil {
		return source, nil, fmt.Errorf("kith: no peers list: the server failed and there is no earlier copy: %w", err)
	}
	return source, list, nil
}

// Follow calls apply with each new list, and records in l why one was not applied. It returns when the context
// given to Open ends, and at once if the source does not change.
func (s Source) Follow(running context.Context, l *List, log *slog.Logger, apply func(*peers.Peers) error) {
	if s.changes == nil {
		return
	}
	if s.Syncer != nil {
		var syncer sync.WaitGroup
		syncer.Go(func() { _ = s.Syncer.Run(running) })
		defer syncer.Wait()
	}
	for change, err := range s.changes {
		if err == nil && s.Syncer == nil {
			err = checkFile(s.Path)
		}
		if err == nil {
			err = apply(change.Current)
		}
		if running.Err() != nil {
			return
		}
		if err != nil {
			log.Warn("the newest peers list is not usable, keeping the current one", "error", err)
		}
		l.SetError(err)
	}
}
