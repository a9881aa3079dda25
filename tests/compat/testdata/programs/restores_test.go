package programs

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/recovery"
)

// backUpAndLose runs the service in shop once, and returns its backup. Then its state is lost.
func (m *machine) backUpAndLose() []byte {
	m.t.Setenv("STATE_DIRECTORY", m.mkdir("lost"))
	backup := m.startWith("shop", serviceSettings{BackUp: true, NoDoctor: true}, 0).Backup
	m.t.Setenv("STATE_DIRECTORY", m.mkdir("state"))
	return backup
}

// restoreAlpha does what kith restore does for alpha, in a new directory.
func restoreAlpha(backup []byte, dir string) error {
	b, err := recovery.Open(bytes.NewReader(backup), int64(len(backup)))
	if err != nil {
		return err
	}
	d, err := b.CreateDirectory(dir, "alpha")
	if err != nil {
		return err
	}
	_, err = d.StartCluster(time.Now())
	return errors.Join(err, d.Close())
}

// restore restores alpha in a directory of the machine.
func (m *machine) restore(backup []byte, dir string) {
	restored := filepath.Join(m.t.TempDir(), "alpha")
	m.must(restoreAlpha(backup, restored))

	m.mkdir(filepath.Dir(dir))
	dir = filepath.Join(m.dir, dir)
	m.must(os.Rename(restored, dir))
	m.must(filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		m.own(path)
		return err
	}))
}

// One of a user's two services is restored. The other has the same node names, and starts first.
func TestRestoreBesideNewService(t *testing.T) {
	m := newMachine(t)
	m.install("shop", "shop", kith.NewKey(), m.ports)
	m.install("mailer", "mailer", kith.NewKey(), m.ports[3:])
	m.restore(m.backUpAndLose(), "state/shop/alpha")

	m.start("mailer", 0)
	m.start("shop", 1)
}

// The other service is a cluster of one, and neither has a label. It may refuse to start, but must not
// take the restore.
func TestRestoreBesideClusterOfOne(t *testing.T) {
	m := newMachine(t)
	m.install("shop", "", kith.NewKey(), m.ports)
	m.write(m.mkdir("tool")+"/key", kith.NewKey())
	m.write(m.mkdir("tool")+"/peers.json", m.list("", m.ports[3:4]))
	m.restore(m.backUpAndLose(), "state/kith/alpha")

	m.launch(os.Args[0], "tool", serviceSettings{Nodes: 1, NoDoctor: true})
	m.start("shop", 1)
}
