package recovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/internal/storage/migrate"
	"github.com/kith-go/kith/internal/storage/safefile"
	"github.com/kith-go/kith/internal/storage/statedir"
)

// Directory is the state directory of a node that does not run. Close unlocks it.
type Directory struct {
	Path  string
	Name  string // of the node
	State *state.Machine

	pid      uint32
	restored bool // State is that of a backup
	lock     io.Closer
}

const (
	lockFile     = "lock"
	identityFile = "identity.json"
	newDir       = "recovery" // in a state directory: its next content
)

// Close unlocks the directory.
func (d *Directory) Close() error { return d.lock.Close() }

func lock(path string) (io.Closer, error) {
	if _, err := safefile.Check(path); errors.Is(err, safefile.ErrOtherUser) {
		return nil, fmt.Errorf("%s belongs to another user: run this as the user that runs the node, for example with sudo -u", path)
	}
	l, err := disk.System{}.Lock(filepath.Join(path, lockFile))
	if held, ok := errors.AsType[*disk.LockedError](err); ok {
		return nil, fmt.Errorf("the state directory is in use: %w; stop that process first", held)
	}
	return l, err
}

// ErrHasState means that a directory for a new node has the state of another one.
var ErrHasState = errors.New("it has the state of a node")

// CreateDirectory locks a directory for a new node, which is created if necessary and must be
// empty. The error matches [ErrHasState] if a node has used it. d.State is that of the backup.
func (b *Backup) CreateDirectory(path, name string) (*Directory, error) {
	return b.directory(path, name, false)
}

// ReplaceDirectory is [Backup.CreateDirectory], but also accepts a directory that a node has used.
// Its state may be damaged, and stays in place until [Directory.StartCluster] sets it aside.
func (b *Backup) ReplaceDirectory(path, name string) (*Directory, error) {
	return b.directory(path, name, true)
}

// checkEmpty returns an error unless a directory is empty.
func checkEmpty(path string) error {
	names, err := disk.System{}.List(path)
	names = slices.DeleteFunc(names, func(n string) bool { return n == lockFile || n == "lost+found" })

	switch {
	case err != nil || len(names) == 0:
		return err
	case slices.ContainsFunc(names, isOfNode):
		return fmt.Errorf("%s is not empty: %w", path, ErrHasState)
	}
	return fmt.Errorf("%s is not empty: it has %s; name a new directory", path, names[0])
}

// isOfNode reports whether a name in a directory shows that a node has used it, also if its state
// was set aside or a restore was interrupted.
func isOfNode(name string) bool {
	name, _, _ = strings.Cut(name, ".lost-")
	return name == identityFile || name == newDir || slices.Contains(store.StateFiles(), name)
}

func (b *Backup) directory(path, name string, replace bool) (*Directory, error) {
	if err := (disk.System{}).MkdirAll(path); err != nil {
		return nil, err
	}
	l, err := lock(path)
	if err != nil {
		return nil, err
	}

	d := &Directory{Path: path, Name: name, restored: true, lock: l}
	if err = checkEmpty(path); replace && errors.Is(err, ErrHasState) {
		err = nil
	}
	if err == nil {
		d.State, err = b.State()
	}
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	for _, p := range d.State.Cluster().GetPeers() {
		if p.GetName() == name {
			d.pid = p.GetPid()
		}
	}
	return d, nil
}

// OpenDirectory locks and reads the state directory of a member. d.State has everything that is in its log.
func OpenDirectory(path string) (*Directory, error) {
	l, err := lock(path)
	if err != nil {
		return nil, err
	}
	d := &Directory{Path: path, lock: l}
	if err := d.read(); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return d, nil
}

func (d *Directory) read() error {
	if !exists(filepath.Join(d.Path, identityFile)) && exists(filepath.Join(d.Path, newDir, identityFile)) {
		if _, err := d.install(); err != nil {
			return err
		}
		return fmt.Errorf("%s was being recovered, and that is complete now: start the node", d.Path)
	}

	name, old, err := migrate.Read(disk.System{}, d.Path)
	if err != nil {
		return err
	}
	if old != nil {
		d.State, d.Name = old, name
		for _, m := range old.Cluster().GetMembers() {
			if m.GetName() == name {
				d.pid = m.GetPid()
			}
		}
		return nil
	}

	id, ok, err := bootstrap.InDirectory(disk.System{}, d.Path, store.StateFiles()...).Load()
	if err != nil {
		return err
	}
	if !ok || id.Record == nil {
		return fmt.Errorf("%s is not the state directory of a member of a cluster", d.Path)
	}
	d.State, err = consensus.ReadState(consensus.Config{
		Cluster: id.Record.InitialState(), Self: id.RaftID, FS: disk.System{}, Dir: d.Path, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	if id.RaftID >= d.State.Cluster().GetNextMember() {
		return fmt.Errorf("%s belongs to a member that has not received the state of its cluster yet: use the directory of another node, "+
			"or an earlier state of this one, in files whose names contain .lost-", d.Path)
	}
	d.Name = id.Name
	for _, m := range d.State.Cluster().GetMembers() {
		if m.GetRaftId() == id.RaftID {
			d.Name, d.pid = m.GetName(), m.GetPid()
		}
	}
	return nil
}

// StartCluster makes the node the only member of a new cluster, which begins with d.State (S19). The revision continues with the time in
// microseconds: that is above all revisions that any former cluster has reached, because none makes a million changes per second.
//
// It returns a pattern that matches the former content, which is renamed, or "" if there was none. After an error the directory is unchanged, unless the
// error is one of renaming; then another OpenDirectory completes the change.
func (d *Directory) StartCluster(now time.Time) (former string, err error) {
	fresh := filepath.Join(d.Path, newDir)
	if err := os.RemoveAll(fresh); err != nil {
		return "", err
	}
	if err := d.create(fresh, now); err != nil {
		return "", errors.Join(err, os.RemoveAll(fresh))
	}
	return d.install()
}

func (d *Directory) create(dir string, now time.Time) error {
	id := bootstrap.NewCluster(d.Name, d.pid, now)
	if err := d.State.StartCluster(id.Record.InitialState(), uint64(now.UnixMicro())); err != nil {
		return err
	}
	if err := store.CreateState(disk.System{}, dir, d.State, slog.New(slog.DiscardHandler)); err != nil {
		return err
	}
	if err := d.savePeers(dir); err != nil {
		return err
	}
	return bootstrap.InDirectory(disk.System{}, dir).Save(id)
}

// savePeers records the agreed peers list as the content of the peers file that the node has read last, unless it continues with its own
// state and has one. So the node's present file counts as an edit, for example with the addresses of new machines (S18).
func (d *Directory) savePeers(dir string) error {
	c := d.State.Cluster()
	if c.GetPeersRevision() == 0 || !d.restored && exists(filepath.Join(d.Path, statedir.PeersBaseFile)) {
		return nil
	}

	// This is a peerlist.Base. The state has the parts of its list as JSON already.
	var base struct {
		Read struct {
			Info  json.RawMessage   `json:"info,omitempty"`
			Peers []json.RawMessage `json:"replicas"`
		} `json:"read"`
	}
	base.Read.Info = c.GetInfo()
	for _, p := range c.GetPeers() {
		if json.Valid(p.GetEntry()) {
			base.Read.Peers = append(base.Read.Peers, p.GetEntry())
		}
	}

	text, err := json.Marshal(base)
	if err != nil {
		return fmt.Errorf("the agreed peers list: %w", err)
	}
	return disk.WriteFile(disk.System{}, filepath.Join(dir, statedir.PeersBaseFile), text)
}

// install replaces the content of the directory by the new one. The identity leaves first and comes last, so that no node starts with a
// mixture. What is not in the new content any more was installed before an interruption.
func (d *Directory) install() (former string, err error) {
	fresh := filepath.Join(d.Path, newDir)
	names, err := disk.System{}.List(fresh)
	if err != nil {
		return "", err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == identityFile })
	replaced := slices.Concat(names, store.MarkerFiles())
	if slices.ContainsFunc(replaced, func(name string) bool { return exists(filepath.Join(d.Path, name)) }) {
		mark, err := bootstrap.InDirectory(disk.System{}, d.Path, replaced...).SetAside()
		if err != nil {
			return "", err
		}
		former = filepath.Join(d.Path, "*"+mark)
	}
	for _, name := range append(names, identityFile) {
		err := os.Rename(filepath.Join(fresh, name), filepath.Join(d.Path, name))
		if err = errors.Join(err, disk.System{}.SyncDir(d.Path)); err != nil {
			return "", err
		}
	}
	return former, os.Remove(fresh)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
