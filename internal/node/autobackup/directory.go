package autobackup

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/raft/recovery"
)

// namePrefix begins the names of all files that scheduled backups create.
const namePrefix = "kith-"

// directory is a [backups.Store] that verifies each backup before it gets its name. Its methods
// block for as long as the disk does.
type directory string

// probe creates the directory if it is missing, and checks that a file can be written there.
func (d directory) probe() error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}

	f, err := os.CreateTemp(string(d), "."+namePrefix+"probe.*"+safefile.TempSuffix)
	if err != nil {
		return err
	}
	_, err = f.WriteString("probe\n")
	return errors.Join(err, f.Sync(), f.Close(), os.Remove(f.Name()))
}

// Put implements [backups.Store].
func (d directory) Put(_ context.Context, name string, write func(io.Writer) error) (size int64, err error) {
	safefile.RemoveLeftovers(string(d), namePrefix)

	err = safefile.ReplaceWith(filepath.Join(string(d), name), 0o600, func(f *os.File) error {
		if err := write(f); err != nil {
			return err
		}
		if size, err = f.Seek(0, io.SeekCurrent); err != nil {
			return err
		}

		_, err := recovery.Open(f, size)
		return err
	})
	return size, err
}

// List implements [backups.Store].
func (d directory) List(_ context.Context, prefix string) (map[string]int64, error) {
	entries, err := os.ReadDir(string(d))
	if err != nil {
		return nil, err
	}

	sizes := make(map[string]int64)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), prefix) {
			continue
		}
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
			sizes[e.Name()] = info.Size()
		}
	}
	return sizes, nil
}

// Delete implements [backups.Store].
func (d directory) Delete(_ context.Context, name string) error {
	if err := os.Remove(filepath.Join(string(d), name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
