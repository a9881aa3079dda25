package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/state"
)

// Names in a state directory.
const (
	identityFile = "identity.json"
	memberFile   = "member" // shows that the directory has had a log
	logDir       = "log"
	snapshotDir  = "snapshots"

	newSuffix  = ".migrated" // of converted files that are not in use yet
	keptSuffix = ".0.2.0"    // of the old files afterwards
)

// ErrDamaged means that the files of release 0.2.0 are damaged or incomplete.
var ErrDamaged = errors.New("the state is damaged")

// Run converts the state directory dir if release 0.2.0 wrote it, and completes a conversion that
// was interrupted. It does nothing with other directories. It blocks for the disk, and holds the
// state and the log in memory. The caller must have locked dir.
//
// The old files are never changed or removed, and Run can be called again after any error. The
// error wraps [ErrDamaged] or the disk's error.
func Run(fs disk.FS, dir string, log *slog.Logger) error {
	d := directory{fs, dir}
	old, err := d.open()
	if old == nil {
		return err
	}

	log.Info("migrating the state of kith 0.2.0", "dir", dir)
	began := time.Now()
	if err := d.convert(old, log); err != nil {
		return d.explain(err)
	}
	log.Info("migrated the state of kith 0.2.0", "old_files", d.join("*"+keptSuffix), "took", time.Since(began))
	return nil
}

// Read returns the name of the member that release 0.2.0 ran in dir, and its state after its whole
// log, without converting the directory. The machine is nil if dir belongs to no such member. In
// that case, Read has completed any interrupted conversion. In all other respects, Read is like
// [Run].
func Read(fs disk.FS, dir string) (name string, m *state.Machine, err error) {
	d := directory{fs, dir}
	old, err := d.open()
	if old == nil || old.Record == nil {
		return "", nil, err
	}

	stored, err := d.readState(old)
	if err != nil {
		return "", nil, d.explain(err)
	}
	for _, e := range stored.Entries {
		if _, err := stored.Machine.Apply(e.Index, e.Term, e.Data); err != nil {
			return "", nil, d.explain(err)
		}
	}
	return old.Name, stored.Machine, nil
}

// directory is a state directory.
type directory struct {
	fs   disk.FS
	path string
}

func (d directory) join(name string) string { return filepath.Join(d.path, name) }

// explain adds the operation and the remedy to an error.
func (d directory) explain(err error) error {
	remedy := "nothing is lost"
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrDamaged):
		remedy = "nothing was changed: restore the files or, if a majority of the voters has intact " +
			"state, move the directory away, and this node joins as a new member"
	case disk.IsTemporary(err):
		remedy += ": make room for a second copy of the state, and start again"
	}
	return fmt.Errorf("migrate the state of kith 0.2.0 in %s: %w; %s", d.path, err, remedy)
}

// open cleans up or completes an interrupted conversion. It returns the identity if release 0.2.0
// wrote it, and otherwise nil.
func (d directory) open() (*identity, error) {
	names, err := d.fs.List(d.path)
	var content []byte
	if slices.Contains(names, identityFile) {
		content, err = d.readFile(identityFile)
	}
	if err != nil {
		return nil, fmt.Errorf("state directory: %w", err)
	}

	format := bootstrap.FormatOf(content)
	if format > oldFormat {
		return nil, d.explain(d.install(names))
	}
	if err := d.discard(names); err != nil || format != oldFormat {
		return nil, d.explain(err)
	}

	old, err := decodeIdentity(content)
	if err != nil {
		return nil, d.explain(fmt.Errorf("%w: %s: %w", ErrDamaged, d.join(identityFile), err))
	}
	return old, nil
}

// convert does all steps of the conversion.
func (d directory) convert(old *identity, log *slog.Logger) error {
	id, err := old.convert()
	if err != nil {
		return fmt.Errorf("%w: %s: %w", ErrDamaged, d.join(identityFile), err)
	}

	failure := d.prepare(old, log)
	names, err := d.fs.List(d.path)
	if failure != nil || err != nil {
		_ = d.discard(names) // frees the space; the next attempt tries again
		return cmp.Or(failure, err)
	}

	if err := bootstrap.InDirectory(d.fs, d.path).Save(id); err != nil {
		return err
	}
	return d.install(names)
}

// prepare writes the converted state beside the old one, and copies the old identity.
func (d directory) prepare(old *identity, log *slog.Logger) error {
	if old.Record != nil {
		stored, err := d.readState(old)
		if err != nil {
			return err
		}

		log.Info("read the state of kith 0.2.0", "keys", stored.Machine.Len(), "uncommitted_entries", len(stored.Entries))
		if err := stored.Write(d.fs, d.join(snapshotDir+newSuffix), d.join(logDir+newSuffix), log); err != nil {
			return err
		}
	}

	if err := d.renameEarlierCopies(); err != nil {
		return err
	}
	return disk.WriteFile(d.fs, d.join(identityFile+keptSuffix), old.content)
}

// renameEarlierCopies adds a number to the names of files that an earlier conversion has kept. They
// exist if an operator has returned to 0.2.0 with copies of them.
func (d directory) renameEarlierCopies() error {
	names, err := d.fs.List(d.path)
	if err != nil {
		return err
	}

	for _, kept := range []string{logDir + keptSuffix, snapshotDir + keptSuffix} {
		free := kept
		for n := 1; slices.Contains(names, free); n++ {
			free = fmt.Sprintf("%s-%d", kept, n)
		}
		if free == kept {
			continue
		}
		if err := d.rename(kept, free); err != nil {
			return err
		}
	}
	return nil
}

// install replaces the old snapshots and log with the converted files, where these exist. names is
// the content of the directory.
func (d directory) install(names []string) error {
	for _, name := range []string{snapshotDir, logDir} {
		if !slices.Contains(names, name+newSuffix) {
			continue
		}

		// The process that replaced the identity may have died before the replacement was durable.
		if err := d.fs.SyncDir(d.path); err != nil {
			return err
		}
		if slices.Contains(names, name) {
			if err := d.rename(name, name+keptSuffix); err != nil {
				return err
			}
		}
		if err := d.rename(name+newSuffix, name); err != nil {
			return err
		}
	}
	return nil
}

// discard removes converted files that are not in use. Release 0.2.0 may have run since they were
// written. names is the content of the directory.
func (d directory) discard(names []string) error {
	for _, name := range []string{snapshotDir + newSuffix, logDir + newSuffix} {
		if !slices.Contains(names, name) {
			continue
		}
		if err := disk.RemoveAll(d.fs, d.join(name)); err != nil {
			return err
		}
		if err := d.fs.SyncDir(d.path); err != nil {
			return err
		}
	}
	return nil
}

// rename renames durably.
func (d directory) rename(from, to string) error {
	if err := d.fs.Rename(d.join(from), d.join(to)); err != nil {
		return err
	}
	return d.fs.SyncDir(d.path)
}

// readFile returns the content of a small file.
func (d directory) readFile(name string) ([]byte, error) {
	const limit = 64 << 20

	f, err := d.fs.Open(d.join(name))
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read

	return io.ReadAll(io.NewSectionReader(f, 0, limit))
}
