package locate

import (
	"path/filepath"

	"github.com/kith-go/kith/internal/base/disk"
)

// Resolve is [Decide] for a node that starts. It checks whether a state directory is locked only if
// the decision depends on that. It fails if the node would ignore a backup that was restored for it.
// It blocks on disk I/O.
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
