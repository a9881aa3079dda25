package autobackup

import (
	"fmt"

	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/raft/state"
)

const (
	// logSpace is for the log until the next snapshot, as in the finding disk-low.
	logSpace = 256 << 20
	// sameDiskTolerance is how much the free space of a disk may change between two readings.
	sameDiskTolerance = 32 << 20
)

// checkSpace returns an error if a backup would take space that the node needs for its state.
func (s *Scheduler) checkSpace() error {
	var size int64
	if err := s.cfg.Replica.View(func(m *state.Machine) { size = m.Size() }); err != nil {
		return err
	}

	free, known := host.FreeSpace(s.cfg.Dir)
	stateFree, stateKnown := host.FreeSpace(s.cfg.StateDir)
	if lack := missingSpace(size, free, stateFree); known && stateKnown && lack > 0 {
		return fmt.Errorf("%s is on the disk of the state, and a backup would take %d MiB that the log needs: "+
			"delete old backups and lower --backup-keep, or use another disk", s.cfg.Dir, lack>>20+1)
	}
	return nil
}

// missingSpace returns how many bytes the log and two snapshots would lack after a backup of a state
// of this size. Directories with the same free space count as one disk: the volumes of a btrfs or
// ZFS pool share their space, but no device number.
func missingSpace(size, free, stateFree int64) int64 {
	if max(free-stateFree, stateFree-free) > sameDiskTolerance {
		return 0
	}

	reserve := logSpace + 2*size
	return max(0, reserve-(stateFree-size))
}
