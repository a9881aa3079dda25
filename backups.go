package kith

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/node/autobackup"
)

const (
	// DefaultBackupEvery, an hour, is used if Backups.Every is 0.
	DefaultBackupEvery = time.Hour
	// DefaultBackupKeep is used if Backups.Keep is 0.
	DefaultBackupKeep = 24
)

// Backups configures scheduled backups. With the zero value, this node makes no backups.
//
// Nodes that share a Dir take their backups together: one of them makes a backup when the newest
// backup in Dir is older than Every. If that node fails, another node tries. [Status].Backup
// describes the last backup, and `kith doctor` warns when that backup is two intervals old.
//
// A clock that is ahead, a crash or a full quota can cause extra backups.
type Backups struct {
	// Dir is the directory for the backups; it is created if necessary. It should not be on the
	// disk of the state directory. On that disk, a backup fails if it would leave too little space
	// for the Raft log and the snapshots. A node that does not share its directory makes its own
	// backups. A directory that cannot be written causes a warning, and does not make [Start] fail.
	Dir string
	// Every is the interval, at least one second. 0 means [DefaultBackupEvery].
	Every time.Duration
	// Keep is how many backups of this cluster stay in Dir. 0 means [DefaultBackupKeep]. Older
	// backups are deleted after a new backup has been verified.
	Keep int
}

func (b Backups) validate() error {
	switch {
	case b.Dir == "" && b != Backups{}:
		return errors.New("an interval or a number to keep needs a directory (Dir, --backup-dir)")
	case b.Every != 0 && b.Every < time.Second:
		return fmt.Errorf("the interval %v is less than a second", b.Every)
	case b.Keep < 0:
		return fmt.Errorf("the number of backups to keep, %d, is negative", b.Keep)
	}
	return nil
}

func (n *Node) newBackups() *autobackup.Scheduler {
	b := n.cfg.Backups
	return autobackup.New(autobackup.Config{
		Dir:       b.Dir,
		Every:     cmp.Or(b.Every, DefaultBackupEvery),
		Keep:      cmp.Or(b.Keep, DefaultBackupKeep),
		Node:      n.Name(),
		StateDir:  n.dir,
		Replica:   n.raft,
		Lock:      n.Lock(autobackup.Key),
		ClusterID: n.raft.ClusterID,
		Consensus: n.raft.Status,
		Backup:    n.backup,
		Now:       n.host.Now,
		Log:       n.log,
	})
}
