package autobackup

import (
	"fmt"

	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/kithtype"
)

// These follow the defaults of packages state, consensus and wal.
const (
	// historyBytes is what a snapshot or a backup has besides the state.
	historyBytes = 8 << 20
	// maxLogGrowth bounds the growth of the log between snapshots, which otherwise equals the size
	// of a snapshot.
	maxLogGrowth = 64 << 20
	// logSlack is the unused part of the log's first and last files, and a prepared file.
	logSlack = 40 << 20
	// peakSnapshots is the number of snapshots on disk at once: two stay while the next is written.
	peakSnapshots = 3
)

// sameDiskTolerance is how much the free space of a disk may change between two readings.
const sameDiskTolerance = 32 << 20

// CheckSpace returns an error if a backup in dir would take space that a node with this status needs
// in stateDir. It returns nil if it cannot measure both directories, and blocks as their disks do.
func CheckSpace(dir, stateDir string, status kithtype.ConsensusStatus) error {
	free, known := host.FreeSpace(dir)
	stateFree, stateKnown := host.FreeSpace(stateDir)
	if lack := missingSpace(status, free, stateFree); known && stateKnown && lack > 0 {
		return fmt.Errorf("a backup in %s would leave the log and snapshots in %s short of %d MiB", dir, stateDir, lack>>20+1)
	}
	return nil
}

// missingSpace returns how many bytes the log and the snapshots would lack at their largest, after a
// backup. Directories with the same free space count as one disk: the volumes of a btrfs or ZFS pool
// share their space, but no device number.
func missingSpace(s kithtype.ConsensusStatus, free, stateFree int64) int64 {
	if max(free-stateFree, stateFree-free) > sameDiskTolerance {
		return 0
	}

	size := max(s.StateBytes+historyBytes, s.SnapshotBytes) // of a snapshot, and of the backup
	growth := min(size, maxLogGrowth)
	peakLog := growth + growth/4 + logSlack // a quarter stays after a snapshot

	reserve := max(0, peakLog-s.LogBytes) + peakSnapshots*size - s.SnapshotBytes
	return max(0, size+reserve-stateFree)
}
