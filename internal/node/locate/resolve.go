package locate

import (
	"path/filepath"

	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/internal/storage/recovery"
	"github.com/kith-go/kith/peers"
)

// Resolve is [Decide] for a node that starts. It probes the locks of those state directories on which
// the decision depends, and of no others. It refuses a start that would pass over a restore. It
// blocks for the disk.
func Resolve(f Facts, files disk.FS) (d Decision, err error) {
	probeFor(f, files, func(f Facts) { d, err = Decide(f) })

	switch {
	case err != nil || d.DirErr != nil || f.Observer:
	case d.Ask == AskMember:
		err = f.checkRestoresBeforeJoin(&d, files)
	case d.Ask == Nothing:
		d.DirErr = f.checkRestores(&d, files)
	}
	return d, err
}

// ResolveCopies is like [Resolve], for [Facts.Copies].
func ResolveCopies(f Facts, files disk.FS, answer *peers.Peers) (paths []string) {
	probeFor(f, files, func(f Facts) { paths = f.Copies(answer) })
	return paths
}

// CheckFirstAnswer returns why a node must not take a valid answer as its server's first one, nil if
// it may. The error matches peers.ErrShrink. It blocks as [Resolve] does.
func CheckFirstAnswer(f Facts, files disk.FS, answer *peers.Peers) (err error) {
	probeFor(f, files, func(f Facts) { err = f.checkFirstAnswer(answer) })
	if err == nil {
		return nil
	}

	// A restored node is the only member of its cluster, whatever the list says.
	f.Served = &Served{List: answer}
	if d, _ := Resolve(f, files); d.Dir.Path != "" && recovery.Inspect(files, d.Dir.Path).Kind == recovery.Restored {
		return nil
	}
	return err
}

// probeFor calls decide until that needs no more than Facts.InUse has. It probes one directory at a
// time, because the answer may make the next one irrelevant.
func probeFor(f Facts, files disk.FS, decide func(Facts)) {
	f.InUse = make(map[string]bool)
	for {
		var unprobed []string
		f.unprobed = &unprobed
		if decide(f); unprobed == nil {
			return
		}
		f.InUse[unprobed[0]] = isLocked(files, unprobed[0])
	}
}

func isLocked(files disk.FS, dir string) bool {
	lock, err := files.Lock(filepath.Join(dir, "lock"))
	if err == nil {
		lock.Close()
	}
	return err != nil
}
