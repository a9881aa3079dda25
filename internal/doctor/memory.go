package doctor

import (
	"math"
	"runtime/debug"

	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/kithtype"
)

// baseMemory is what a node needs for the tail of its log, its history and its buffers.
const baseMemory = 64 << 20

// HeapLimit returns the part of a cgroup's limit that Go may use. The rest is for the program's code,
// the kernel, and bursts.
func HeapLimit(cgroup int64) int64 { return cgroup / 10 * 9 }

// MemoryLimit returns how many bytes this process can use, 0 if there is no limit, and whether the
// garbage collector keeps to that.
func MemoryLimit() (limit int64, collected bool) {
	cgroup, heap := host.MemoryLimit(), debug.SetMemoryLimit(-1) // which only reads it
	if heap < math.MaxInt64 && (cgroup == 0 || heap < HeapLimit(cgroup)) {
		return heap, true
	}
	return cgroup, heap <= cgroup
}

// memory adds nodes whose limit is too low for a state that fills the quota. The benchmark "memory"
// checks both factors.
func (d *diagnosis) memory() {
	for _, n := range d.nodes {
		factor, remedy := 3.0, "set GOMEMLIMIT to 90 % of it, raise it"
		if n.MemoryCollected {
			factor, remedy = 1.5, "raise it"
		}

		need := int64(factor*float64(n.StateLimit)) + baseMemory
		if n.MemoryLimit == 0 || n.StateLimit == 0 || need <= n.MemoryLimit {
			continue
		}
		fits := max(1, int64(float64(n.MemoryLimit-baseMemory)/factor)>>20)
		d.add(kithtype.LevelWarning, "memory",
			"%s needs %d MiB when the keys fill their quota, and its memory limit is %d MiB: %s, or lower the quota with `kith limits state_bytes=%dMiB`",
			n.Status.Name, need>>20, n.MemoryLimit>>20, remedy, fits)
	}
}
