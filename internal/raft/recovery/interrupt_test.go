package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
)

// steppedFS calls step after each change of a directory, and returns its error.
type steppedFS struct {
	disk.System
	step func() error
}

func (s steppedFS) MkdirAll(dir string) error { return errors.Join(s.System.MkdirAll(dir), s.step()) }
func (s steppedFS) Rename(a, b string) error  { return errors.Join(s.System.Rename(a, b), s.step()) }
func (s steppedFS) SyncDir(dir string) error  { return errors.Join(s.System.SyncDir(dir), s.step()) }

func (s steppedFS) Create(path string) (disk.File, error) {
	f, err := s.System.Create(path)
	if err != nil {
		return nil, err
	}
	if err := s.step(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func copyOf(t *testing.T, dir string) string {
	t.Helper()
	copied := filepath.Join(t.TempDir(), "copy")
	must(t, os.CopyFS(copied, os.DirFS(dir)))
	return copied
}

// command opens a directory as a restore or a recovery does.
type command func(path string) (*Directory, error)

// run runs the command to its end, and calls step after each change.
func (c command) run(path string, step func() error) error {
	d, err := c(path)
	if err != nil {
		return err
	}
	d.fs = steppedFS{step: step}
	_, err = d.StartCluster(time.Now())
	return errors.Join(err, d.Close())
}

func proceed() error { return nil }

// wholeCluster checks that a directory has the key of newMember, and returns the ID of its cluster.
func wholeCluster(t *testing.T, dir string) string {
	t.Helper()
	d, err := OpenDirectory(dir)
	must(t, err)
	defer d.Close()

	if _, ok := d.State.Get("a"); !ok {
		t.Errorf("%s lacks the key", dir)
	}
	return d.State.Cluster().GetId()
}

// After a kill at any step, the directory has a whole state or stops its node, and the same command
// completes the work.
func TestKilledAtEachStep(t *testing.T) {
	member, _ := newMember(t)
	backup, former := open(t, backupOf(t, member)), clusterOf(t, member)
	restore := command(func(path string) (*Directory, error) { return backup.CreateDirectory(path, "alpha") })
	replace := command(func(path string) (*Directory, error) { return backup.ReplaceDirectory(path, "alpha") })

	halfInstalled := t.TempDir()
	if restore.run(halfInstalled, failOnceExists(filepath.Join(halfInstalled, "log"))) == nil {
		t.Fatal("the restore was not interrupted")
	}

	for name, tc := range map[string]struct {
		command
		dir string
	}{
		"restore":        {restore, t.TempDir()},
		"second attempt": {restore, halfInstalled},
		"replace":        {replace, copyOf(t, member)},
		"recover":        {OpenDirectory, copyOf(t, member)},
	} {
		t.Run(name, func(t *testing.T) {
			var images []string
			must(t, tc.run(tc.dir, func() error {
				images = append(images, copyOf(t, tc.dir))
				return nil
			}))

			unfinished := 0
			for step, dir := range images {
				if c := Inspect(disk.System{}, dir); c.Kind == Unfinished && c.IsFor("alpha") {
					unfinished++
				} else if wholeCluster(t, dir) != former {
					continue
				}

				if err := tc.run(dir, proceed); err != nil && !strings.Contains(err.Error(), "complete now") {
					t.Fatalf("step %d: %v", step, err)
				}
				if c := Inspect(disk.System{}, dir); c.Kind != Restored || wholeCluster(t, dir) == former {
					t.Errorf("step %d: the second run has left %+v", step, c)
				}
			}
			if unfinished == 0 {
				t.Errorf("none of %d steps is unfinished", len(images))
			}
		})
	}
}

func failOnceExists(path string) func() error {
	return func() error {
		if exists(path) {
			return syscall.EIO
		}
		return nil
	}
}

// A restore that fails is unfinished until a reset. A recovery that fails leaves the former state.
func TestFailedWrite(t *testing.T) {
	member, _ := newMember(t)
	backup, former, dir := open(t, backupOf(t, member)), clusterOf(t, member), t.TempDir()
	restore := command(func(path string) (*Directory, error) { return backup.CreateDirectory(path, "alpha") })

	err := restore.run(dir, failOnceExists(filepath.Join(dir, newDir)))
	if c := Inspect(disk.System{}, dir); !errors.Is(err, syscall.EIO) || c.Kind != Unfinished || c.Name != "alpha" {
		t.Errorf("restore: %v, %+v", err, c)
	}
	if _, err := OpenDirectory(dir); err == nil || !strings.Contains(err.Error(), "`kith restore` again") {
		t.Errorf("a recovery of that directory: %v", err)
	}
	_, err = Reset(dir, proceed)
	if c := Inspect(disk.System{}, dir); err != nil || c.Kind != NoState {
		t.Errorf("reset: %v, %+v", err, c)
	}

	err = command(OpenDirectory).run(member, failOnceExists(filepath.Join(member, newDir)))
	if c := Inspect(disk.System{}, member); !errors.Is(err, syscall.EIO) || c.Kind == Abandoned || wholeCluster(t, member) != former {
		t.Errorf("recover: %v, %+v", err, c)
	}
}
