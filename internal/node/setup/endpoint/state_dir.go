package endpoint

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/raft/migrate"
	"github.com/kith-go/kith/internal/raft/statedir"
)

// OpenStateDir creates and locks the state directory, records its owner, and migrates the state of
// release 0.2.0. The caller closes lock.
func (c *Config) OpenStateDir(dir string, self statedir.Node) (lock io.Closer, err error) {
	fs := c.Host.FS
	if err := c.createDir(dir); err != nil {
		return nil, unusableDir(dir, err)
	}
	lock, err = fs.Lock(filepath.Join(dir, "lock"))
	if held, ok := errors.AsType[*disk.LockedError](err); ok {
		return nil, fmt.Errorf("kith: the state directory %s is in use: %w; stop that process, or give this node a directory of its own (Config.Dir, --dir)", dir, retry.InUse(held))
	}
	if err != nil {
		return nil, unusableDir(dir, err)
	}

	if err := statedir.Claim(fs, dir, self); err != nil {
		c.Log.Warn("cannot record the owner of the state directory: it may not be found after a change of name and address", "dir", dir, "error", err)
	}

	if err := migrate.Run(fs, dir, c.Log); err != nil {
		return nil, errors.Join(fmt.Errorf("kith: %w", err), lock.Close())
	}
	return lock, nil
}

// unusableDir adds the remedy to err. A directory of another user may have this node's state, for
// example after a restore by root, so the node should not simply get a new one.
func unusableDir(dir string, err error) error {
	remedy := "name one that this user may write with Config.Dir (--dir) or $STATE_DIRECTORY"
	if _, statErr := os.Lstat(dir); errors.Is(err, os.ErrPermission) && !errors.Is(statErr, os.ErrNotExist) {
		remedy = fmt.Sprintf("if %s is this node's, give it and its files to this user, who must also be able to enter its parents; "+
			"otherwise %s", dir, remedy)
	}
	return fmt.Errorf("kith: state directory: %w; %s", err, remedy)
}

// createDir creates a missing directory. It rejects a directory or a symbolic link that another user
// may have created.
func (c *Config) createDir(dir string) error {
	if c.Host.Simulated {
		return c.Host.FS.MkdirAll(dir)
	}
	if err := safefile.CheckLinks(dir); err != nil {
		return err
	}
	if err := c.Host.FS.MkdirAll(dir); err != nil {
		return err
	}
	_, err := safefile.Check(dir)
	return err
}
