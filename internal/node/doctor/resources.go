package doctor

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/kithtype"
)

// Thresholds of warnings.
const (
	maxClockOffset = 500 * time.Millisecond
	maxSync        = 100 * time.Millisecond
	minSyncs       = 200 // one slow write after the start says little about the disk
	// minDiskFree is room for the log until the next snapshot. There must also be room for two
	// snapshots.
	minDiskFree = 256 << 20
	minFiles    = 4096
)

// clocks adds nodes whose clock differs from that of the median.
func (d *diagnosis) clocks() {
	ahead := make([]time.Duration, len(d.nodes))
	for i, n := range d.nodes {
		ahead[i] = n.Ahead
	}

	slices.Sort(ahead)
	median := ahead[len(ahead)/2]
	for _, n := range d.nodes {
		if offset := n.Ahead - median; offset.Abs() > maxClockOffset {
			direction := "ahead of"
			if offset < 0 {
				direction = "behind"
			}
			d.add(kithtype.LevelWarning, "clocks", "the clock of %s is %v %s the others: cron jobs and logs there have the wrong time; run `timedatectl set-ntp true` there",
				n.Status.Name, offset.Abs().Round(100*time.Millisecond), direction)
		}
	}

	d.fine("clocks", "all within %v", max(time.Millisecond, (ahead[len(ahead)-1]-ahead[0]).Round(time.Millisecond)))
}

// disks adds those that are slow or almost full.
func (d *diagnosis) disks() {
	least, slowest := int64(-1), time.Duration(0)
	for _, n := range d.nodes {
		if n.Status.Dir == "" {
			continue
		}
		if n.SyncP99 > maxSync && n.Consensus.Syncs >= minSyncs {
			d.add(kithtype.LevelWarning, "disks", "one in 100 writes to the disk of %s takes %v or more, which delays all writes: see what else uses %s (`iostat -x 1`), or move it to a faster disk",
				n.Status.Name, n.SyncP99.Round(time.Millisecond), n.Status.Dir)
		}
		slowest = max(slowest, n.SyncP99)
		if n.DiskFree < 0 {
			continue
		}
		if need := minDiskFree + 2*n.Consensus.StateBytes; n.DiskFree < need {
			d.add(kithtype.LevelWarning, "disks", "the disk of %s has %d MiB left, and the node may need %d MiB: when it is full, the node stops writing; free some (`du -x %s | sort -n`)",
				n.Status.Name, n.DiskFree>>20, need>>20, filepath.Dir(n.Status.Dir))
		}
		if least < 0 || n.DiskFree < least {
			least = n.DiskFree
		}
	}

	if slices.ContainsFunc(d.nodes, func(n Report) bool { return n.Consensus.Stalled > 0 || n.Consensus.DiskFull }) {
		return // the node names the cause, and the figures are of the writes that have returned
	}
	if least < 0 {
		d.fine("disks", "not used, or unknown")
	}

	d.fine("disks", "at least %d MiB free; 99 of 100 writes take less than %v", least>>20, slowest.Round(10*time.Microsecond))
}

// files adds processes that may run out of file descriptors.
func (d *diagnosis) files() {
	const remedy = "raise LimitNOFILE in its systemd unit, or `ulimit -n`, and restart it"
	most := 0
	for _, n := range d.nodes {
		switch {
		case n.MaxFiles == 0:
		case n.OpenFiles > n.MaxFiles/5*4:
			d.add(kithtype.LevelWarning, "files", "%s uses %d of %d file descriptors, and accepts no connections when none is left: %s", n.Status.Name, n.OpenFiles, n.MaxFiles, remedy)
		case n.MaxFiles < minFiles:
			d.add(kithtype.LevelWarning, "files", "%s may use only %d file descriptors, which limits its connections: %s", n.Status.Name, n.MaxFiles, remedy)
		}
		most = max(most, n.OpenFiles)
	}

	d.fine("files", "at most %d file descriptors in use", most)
}

// quota adds that the keys or the locks have almost reached their limit.
func (d *diagnosis) quota() {
	for _, n := range d.nodes {
		used, limit := uint64(n.Consensus.StateBytes), n.StateLimit
		if limit == 0 {
			continue
		}

		d.lockQuota(n.LockBytes, n.LockLimit)
		if used -= min(n.LockBytes, used); used > limit/5*4 {
			d.add(kithtype.LevelWarning, "quota", "the keys take %d of %d MiB, and writes fail at the limit: delete some, or raise it with `kith limits state_bytes=%dMiB` if all nodes have the memory",
				used>>20, limit>>20, limit>>19)
		}

		locks := ""
		if n.LockLimit > 0 { // older releases do not report it
			locks = fmt.Sprintf(", locks and shards %d of %d MiB", n.LockBytes>>20, n.LockLimit>>20)
		}
		d.fine("quota", "the keys take %d of %d MiB%s", used>>20, limit>>20, locks)
		return
	}
}

// lockQuota adds that locks, groups, shards and sessions have almost reached their limit.
func (d *diagnosis) lockQuota(used, limit uint64) {
	if used <= limit/5*4 {
		return
	}

	level := kithtype.LevelWarning
	if used > limit/100*99 {
		level = kithtype.LevelProblem
	}
	d.add(level, "quota",
		"locks, shards and sessions take %s of %s, an eighth of state_bytes, and new ones fail at the limit: raise it with `kith limits state_bytes=%dMiB`",
		phrase.Size(int64(used)), phrase.Size(int64(limit)), 16*max(used, limit)>>20)
}
