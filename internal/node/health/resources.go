package health

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/kithtype"
)

var (
	// A clock differs from the others by more than half a second.
	clockOffset = kind{"clock-offset", warning, aboutClocks, 0}
	// One fsync in 100 takes more than 100 ms, and the disk has not recovered since.
	diskSlow = kind{"disk-slow", warning, aboutDisks, 0}
	// A disk is almost full.
	diskLow = kind{"disk-low", warning, aboutDisks, 0}
	// A process may run out of file descriptors.
	descriptorsLow = kind{"descriptors-low", warning, aboutFiles, 0}
	// The keys, or the locks and sessions, take more than 80 % of their quota.
	quotaLow = kind{"quota-low", warning, aboutQuota, 0}
	// The locks and sessions fill their quota, and new ones fail.
	quotaFull = kind{"quota-full", problem, aboutQuota, 0}
	// A node has too little memory for a state that fills the quota.
	memoryLow = kind{"memory-low", warning, aboutMemory, 0}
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

// replyHops is how many goroutines handle a checkup between its end and its arrival.
const replyHops = late.RoundTrip + 2

// clocks reports nodes whose clock differs from the median of all clocks.
func (d *diagnosis) clocks() {
	ahead := make([]time.Duration, len(d.nodes))
	for i, n := range d.nodes {
		ahead[i] = n.Ahead
	}

	// A reply that waits for a processor makes its sender's clock seem behind.
	tolerance := maxClockOffset
	for _, delay := range d.late {
		tolerance = max(tolerance, maxClockOffset+replyHops*delay)
	}

	slices.Sort(ahead)
	median := ahead[len(ahead)/2]
	for _, n := range d.nodes {
		if offset := n.Ahead - median; offset.Abs() > tolerance {
			direction := "ahead of"
			if offset < 0 {
				direction = "behind"
			}
			d.add(clockOffset, n.Status.Name, "the clock of %s is %v %s the others, so cron jobs and logs there have the wrong time",
				n.Status.Name, offset.Abs().Round(100*time.Millisecond), direction).
				remedy("on that machine, run").run("timedatectl set-ntp true")
		}
	}

	d.fine(aboutClocks, "all within %v", max(time.Millisecond, (ahead[len(ahead)-1]-ahead[0]).Round(time.Millisecond)))
}

// HasSlowSyncs reports whether a node's recorded fsyncs show a slow disk.
func HasSlowSyncs(c *kithtype.Checkup) bool {
	return c.SyncP99 > maxSync && c.Consensus.Syncs >= minSyncs
}

// disks reports disks that are slow or almost full.
func (d *diagnosis) disks() {
	least, slowest := int64(-1), time.Duration(0)
	for _, n := range d.nodes {
		if n.Status.Dir == "" {
			continue
		}
		if HasSlowSyncs(&n.Checkup) && !n.DiskRecovered {
			d.add(diskSlow, n.Status.Name, "one in 100 writes to the disk of %s takes %v or more, which slows that node",
				n.Status.Name, n.SyncP99.Round(time.Millisecond)).
				remedy("move %s to a faster disk, or see what else uses the disk with", n.Status.Dir).run("iostat -x 1")
		}
		slowest = max(slowest, n.SyncP99)
		if n.DiskFree < 0 {
			continue
		}
		if need := minDiskFree + 2*n.Consensus.StateBytes; n.DiskFree < need {
			d.add(diskLow, n.Status.Name,
				"the disk of %s has %d MiB left, and the node may need %d MiB; it stops writing when the disk is full",
				n.Status.Name, n.DiskFree>>20, need>>20).
				remedy("free some space; you can find large directories with").run("du -x %s | sort -n", phrase.Word(filepath.Dir(n.Status.Dir)))
		}
		if least < 0 || n.DiskFree < least {
			least = n.DiskFree
		}
	}

	if slices.ContainsFunc(d.nodes, func(n Report) bool { return n.Consensus.Stalled > 0 || n.Consensus.DiskFull }) {
		return // the node names the cause, and the figures omit the write that hangs
	}
	if least < 0 {
		d.fine(aboutDisks, "not used, or unknown")
	}
	if slowest == 0 || len(d.late) > 0 {
		d.fine(aboutDisks, "at least %d MiB free", least>>20)
	}

	d.fine(aboutDisks, "at least %d MiB free; 99 of 100 writes take less than %v", least>>20, slowest.Round(10*time.Microsecond))
}

// files reports processes that may run out of file descriptors.
func (d *diagnosis) files() {
	const remedy = "raise LimitNOFILE in its systemd unit, or `ulimit -n`, and restart it"
	most := 0
	for _, n := range d.nodes {
		switch {
		case n.MaxFiles == 0:
		case n.OpenFiles > n.MaxFiles/5*4:
			d.add(descriptorsLow, n.Status.Name, "%s uses %d of %d file descriptors, and accepts no connections when none is left",
				n.Status.Name, n.OpenFiles, n.MaxFiles).
				remedy("%s", remedy)
		case n.MaxFiles < minFiles:
			d.add(descriptorsLow, n.Status.Name, "%s may use only %d file descriptors, which limits its connections",
				n.Status.Name, n.MaxFiles).
				remedy("%s", remedy)
		}
		most = max(most, n.OpenFiles)
	}

	d.fine(aboutFiles, "at most %d file descriptors in use", most)
}

// quota reports when the keys or the locks have almost reached their quota.
func (d *diagnosis) quota() {
	for _, n := range d.nodes {
		used, limit := uint64(n.Consensus.StateBytes), n.StateLimit
		if limit == 0 {
			continue
		}

		held := n.LockBytes - n.EventBytes
		d.lockQuota(held, n.LockLimit)
		if used -= min(n.LockBytes, used); used > limit/5*4 {
			d.add(quotaLow, "", "the keys take %d of %d MiB, and writes fail at the limit", used>>20, limit>>20).
				remedy("delete some keys or, if all nodes have the memory, raise the limit with").run("kith limits state_bytes=%dMiB", limit>>19)
		}

		d.fine(aboutQuota, "the keys take %d of %d MiB, locks and shards %d of %d MiB", used>>20, limit>>20, held>>20, n.LockLimit>>20)
		return
	}
}

// lockQuota reports when locks, groups, shards and sessions have almost reached their quota.
func (d *diagnosis) lockQuota(used, limit uint64) {
	if used <= limit/5*4 {
		return
	}

	k := quotaLow
	if used > limit/100*99 {
		k = quotaFull
	}
	d.add(k, "", "locks, shards and sessions take %s of %s, an eighth of state_bytes, and new ones fail at the limit",
		phrase.Size(int64(used)), phrase.Size(int64(limit))).
		remedy("look for a leak with `kith locks` and `kith sessions`, or raise the limit with").
		run("kith limits state_bytes=%dMiB", 16*max(used, limit)>>20)
}

// baseMiB is what a node needs for the tail of its log, its history and its buffers.
const baseMiB = 64

// memory reports nodes whose memory limit is too low for a state that fills the quota. The
// benchmark "memory" checks both factors.
func (d *diagnosis) memory() {
	for _, n := range d.nodes {
		factor, remedy := 3.0, advice{text: "set GOMEMLIMIT to nine tenths of that"}
		if n.MemoryCollected {
			factor, remedy = 1.5, advice{text: "give it more, with a GOMEMLIMIT of nine tenths if you set one"}
		}

		need, has := int64(factor*float64(n.StateLimit))>>20+baseMiB, (n.MemoryLimit+1<<19)>>20
		if n.MemoryLimit == 0 || n.StateLimit == 0 || need <= has {
			continue
		}
		if fits := int64(float64(has-baseMiB) / factor); fits > 0 {
			remedy = advice{remedy.text + ", or lower the quota with", fmt.Sprintf("kith limits state_bytes=%dMiB", fits)}
		}
		d.add(memoryLow, n.Status.Name,
			"%s needs %d MiB when the keys fill their quota, and has %d MiB by its cgroup or GOMEMLIMIT",
			n.Status.Name, need, has).
			advise(remedy)
	}
}
