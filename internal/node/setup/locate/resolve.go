package locate

import (
	"path/filepath"

	"github.com/kith-go/kith/internal/base/disk"
)

// Resolve is [Decide] for a node that starts. It probes the locks of those state directories on which
// the decision depends, and of no others. It refuses a start that would pass over a restore. It
// blocks for the disk.
func Resolve(f Facts, files disk.FS) (Decision, error) {
	f.isLocked = func(dir string) bool {
		lock, err := files.Lock(filepath.Join(dir, "lock"))
		if err == nil {
			lock.Close()
		}
		return err != nil
	}

	d, err := Decide(f)
	switch {
	case err != nil || d.DirErr != nil || f.Observer:
	case d.Ask == AskMember:
		err = f.checkRestoresBeforeJoin(&d, files)
	case d.Ask == Nothing:
		d.DirErr = f.checkRestores(&d, files)
	}
	return d, err
}
