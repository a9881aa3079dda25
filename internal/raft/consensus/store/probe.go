package store

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/raft/wal"
)

// SlowSync is the time above which [Store.Stats] counts an fsync as slow.
const SlowSync = wal.SlowSync

// probeFile exists during a probe, and after a crash until the next probe. The log ignores it,
// because its name has no number.
const probeFile = "probe.wal"

// ProbeSync returns how long a small write and its fsync take beside the log of the state directory
// dir. It blocks on the disk. The store may be open, but only one probe may run at a time.
func ProbeSync(fs disk.FS, dir string) (time.Duration, error) {
	path := filepath.Join(dir, logDir, probeFile)
	f, err := fs.Create(path)
	if errors.Is(err, os.ErrExist) {
		f, err = fs.Open(path)
	}
	if err != nil {
		return 0, err
	}

	began := time.Now()
	if _, err = f.WriteAt([]byte("probe\n"), 0); err == nil {
		err = f.Sync()
	}
	return time.Since(began), errors.Join(err, f.Close(), fs.Remove(path))
}
