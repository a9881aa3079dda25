package recovery

import (
	"cmp"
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

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/internal/raft/migrate"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/statedir"
)

// Directory is the state directory of a node that does not run. Close unlocks it.
type Directory struct {
	Path  string
	Name  string // of the node
	State *state.Machine

	pid      uint32
	restored bool // State comes from a backup
	lock     io.Closer
	fs       disk.FS // the real file system; tests observe it
}

const (
	lockFile     = "lock"
	identityFile = "identity.json"
	newDir       = "recovery" // in a state directory: its next content

	// intentFile contains the node's name, and exists while newDir is incomplete. After that, the
	// identity in newDir shows that a restore is unfinished, until the last step moves the identity
	// into place.
	intentFile = "unfinished-restore"
)

// Close unlocks the directory.
func (d *Directory) Close() error { return d.lock.Close() }

func checkOwner(path string) error {
	if _, err := safefile.Check(path); errors.Is(err, safefile.ErrOtherUser) {
		return fmt.Errorf("%s belongs to another user: run this as the user that runs the node, for example with sudo -u", path)
	}
	return nil
}

func lock(path string) (io.Closer, error) {
	if err := checkOwner(path); err != nil {
		return nil, err
	}
	l, err := disk.System{}.Lock(filepath.Join(path, lockFile))
	if held, ok := errors.AsType[*disk.LockedError](err); ok {
		return nil, fmt.Errorf("the state directory is in use: %w; stop that process first", held)
	}
	return l, err
}

// ErrHasState means that the directory for a new node already has another node's state.
var ErrHasState = errors.New("it has the state of a node")

// CreateDirectory locks a directory for a new node, and creates the directory if necessary. The
// directory must be empty, except for an unfinished restore and for what the file system adds, such
// as .snapshot. The error matches [ErrHasState] if a node has used it. The State of the result is
// the backup's state.
func (b *Backup) CreateDirectory(path, name string) (*Directory, error) {
	return b.directory(path, name, false)
}

// ReplaceDirectory is [Backup.CreateDirectory], but also accepts a directory that a node has used.
// Its state may be damaged, and stays in place until [Directory.StartCluster] sets it aside.
func (b *Backup) ReplaceDirectory(path, name string) (*Directory, error) {
	return b.directory(path, name, true)
}

// CheckDirectory returns the error with which [Backup.CreateDirectory] or, with replace,
// [Backup.ReplaceDirectory] would refuse a directory now. It creates nothing.
func CheckDirectory(path string, replace bool) error {
	if err := checkOwner(path); err != nil {
		return err
	}
	if exists(filepath.Join(path, lockFile)) {
		l, err := lock(path)
		if err != nil {
			return err
		}
		defer l.Close()
	}
	return checkContent(path, replace)
}

// checkContent returns an error unless a restore may write to a directory.
func checkContent(path string, replace bool) error {
	names, err := disk.System{}.List(path)
	names = slices.DeleteFunc(names, func(n string) bool { return n == lockFile || isOfVolume(n) })
	hadIdentity := slices.ContainsFunc(names, func(n string) bool { return strings.HasPrefix(n, identityFile) })

	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil || len(names) == 0:
		return err
	case !slices.ContainsFunc(names, isOfNode):
		return fmt.Errorf("%s is not empty: it has %s%s", path, names[0], cmp.Or(statesBelow(path), "; name a new directory"))
	case replace || !hadIdentity && Inspect(disk.System{}, path).Kind == Unfinished:
		return nil
	}
	return fmt.Errorf("%s is not empty: %w", path, ErrHasState)
}

// statesBelow returns a suffix for an error about path, which names the state directories below
// path. It returns "" if there are none. Nodes without a configured directory keep their state in
// such subdirectories.
func statesBelow(path string) (text string) {
	dirs, _, _ := statedir.Scan(disk.System{}, path) // only for the hint
	for _, dir := range dirs {
		text += fmt.Sprintf("; the state directory of %s is %s", dir.Owner.Name, dir.Path)
	}
	return text
}

// isOfNode reports whether a name in a directory shows that a node has used it, even if the node's
// state was set aside or a restore was interrupted.
func isOfNode(name string) bool {
	name, _, _ = strings.Cut(name, ".lost-")
	return name == identityFile || name == newDir || name == intentFile || slices.Contains(store.StateFiles(), name)
}

func (b *Backup) directory(path, name string, replace bool) (*Directory, error) {
	if err := CheckDirectory(path, replace); err != nil {
		return nil, err
	}
	machine, err := b.State()
	if err != nil {
		return nil, err
	}

	if err := (disk.System{}).MkdirAll(path); err != nil {
		return nil, err
	}
	l, err := lock(path)
	if err != nil {
		return nil, err
	}

	d := &Directory{Path: path, Name: name, State: machine, restored: true, lock: l, fs: disk.System{}}
	if err := checkContent(path, replace); err != nil { // a node may have run meanwhile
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
	// A wrong directory must not get a lock file.
	names, err := disk.System{}.List(path)
	if err == nil && !slices.Contains(names, lockFile) && !slices.ContainsFunc(names, isOfNode) {
		return nil, notMember(path)
	}

	l, err := lock(path)
	if err != nil {
		return nil, err
	}
	d := &Directory{Path: path, lock: l, fs: disk.System{}}
	if err := d.read(); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return d, nil
}

func notMember(path string) error {
	return fmt.Errorf("%s is not the state directory of a member of a cluster%s", path, statesBelow(path))
}

func (d *Directory) read() error {
	if !exists(filepath.Join(d.Path, identityFile)) && exists(filepath.Join(d.Path, intentFile)) {
		return fmt.Errorf("%s has an unfinished restore: run `kith restore` again", d.Path)
	}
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
		return notMember(d.Path)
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

// StartCluster makes the node the only member of a new cluster, which begins with d.State (S19).
// The new revision is the current time in microseconds. That is above all revisions that any former
// cluster has reached, because no cluster makes a million changes per second.
//
// StartCluster renames the former content, and returns a pattern that matches the new names, or ""
// if there was no content. After an error or a crash, the directory has the former state, has the
// new state, or is [Unfinished]. To complete an unfinished change, repeat the restore or, after a
// recovery, call OpenDirectory again.
func (d *Directory) StartCluster(now time.Time) (former string, err error) {
	fresh := filepath.Join(d.Path, newDir)
	if err := d.create(fresh, now); err != nil {
		if list(d.fs, d.Path).hasMember() {
			return "", errors.Join(err, discardStaged(d.Path))
		}
		return "", err
	}
	return d.install()
}

// create writes the new content to dir. After an error intentFile stays.
func (d *Directory) create(dir string, now time.Time) error {
	id := bootstrap.NewCluster(d.Name, d.pid, now)
	if d.restored {
		d.State.ForgetListCount()
	}
	if err := d.State.StartCluster(id.Record.InitialState(), uint64(now.UnixMicro())); err != nil {
		return err
	}

	if err := d.writeIntent(); err != nil {
		return err
	}
	if err := d.writeState(dir, id); err != nil {
		return errors.Join(err, os.RemoveAll(dir)) // the disk may be full
	}
	if err := d.fs.Remove(filepath.Join(d.Path, intentFile)); err != nil {
		return err
	}
	return d.fs.SyncDir(d.Path)
}

// writeIntent writes intentFile without a temporary file, so that even the first change to the
// directory shows that a restore has begun.
func (d *Directory) writeIntent() error {
	path := filepath.Join(d.Path, intentFile)
	f, err := d.fs.Create(path)
	if errors.Is(err, os.ErrExist) {
		f, err = d.fs.Open(path)
	}
	if err != nil {
		return err
	}

	if err = f.Truncate(0); err == nil {
		_, err = f.WriteAt([]byte(d.Name+"\n"), 0)
	}
	return errors.Join(err, f.Sync(), f.Close(), d.fs.SyncDir(d.Path))
}

func (d *Directory) writeState(dir string, id bootstrap.Identity) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := store.CreateState(d.fs, dir, d.State, slog.New(slog.DiscardHandler)); err != nil {
		return err
	}
	if err := d.savePeers(dir); err != nil {
		return err
	}
	return bootstrap.InDirectory(d.fs, dir).Save(id)
}

// discardStaged removes the files of a restore or recovery that has not ended.
func discardStaged(path string) error {
	if err := os.RemoveAll(filepath.Join(path, newDir)); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join(path, intentFile))
}

// savePeers stores the agreed peers list as the restored list, and as the list that the node read
// last. The node uses the latter to find its state, and starts with it if it has no other list. A
// node that continues with its own state keeps the list that it has read.
func (d *Directory) savePeers(dir string) error {
	c := d.State.Cluster()
	if c.GetPeersRevision() == 0 {
		return nil
	}

	// The state has the parts of its list as JSON already.
	var agreed struct {
		Info  json.RawMessage   `json:"info,omitempty"`
		Peers []json.RawMessage `json:"replicas"`
	}
	agreed.Info = c.GetInfo()
	for _, p := range c.GetPeers() {
		if json.Valid(p.GetEntry()) {
			agreed.Peers = append(agreed.Peers, p.GetEntry())
		}
	}

	base := map[string]any{"read": agreed, "restored": agreed} // a peerlist.Base
	if !d.restored {
		var kept map[string]json.RawMessage
		text, _ := os.ReadFile(filepath.Join(d.Path, statedir.PeersBaseFile))
		_ = json.Unmarshal(text, &kept) // the node can do without a missing or damaged file
		delete(kept, "restored")
		for key, value := range kept {
			base[key] = value
		}
	}

	text, err := json.Marshal(base)
	if err != nil {
		return fmt.Errorf("the agreed peers list: %w", err)
	}
	return disk.WriteFile(d.fs, filepath.Join(dir, statedir.PeersBaseFile), text)
}

// install replaces the directory's content with the new content. It moves the old identity away
// first, and installs the new identity last, so that no node can start with a mixture. A file that
// is missing from the new content was already installed before an interruption.
func (d *Directory) install() (former string, err error) {
	fresh := filepath.Join(d.Path, newDir)
	names, err := d.fs.List(fresh)
	if err != nil {
		return "", err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == identityFile })
	replaced := slices.Concat(names, store.MarkerFiles(), []string{statedir.AddressesFile})
	if slices.ContainsFunc(replaced, func(name string) bool { return exists(filepath.Join(d.Path, name)) }) {
		mark, err := bootstrap.InDirectory(d.fs, d.Path, replaced...).SetAside()
		if err != nil {
			return "", err
		}
		former = filepath.Join(d.Path, "*"+mark)
	}
	for _, name := range append(names, identityFile) {
		err := os.Rename(filepath.Join(fresh, name), filepath.Join(d.Path, name))
		if err = errors.Join(err, d.fs.SyncDir(d.Path)); err != nil {
			return "", err
		}
	}
	return former, os.Remove(fresh)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
