package doctor

import (
	"fmt"
	"math"
	"runtime/debug"

	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/kithtype"
)

// baseMiB is what a node needs for the tail of its log, its history and its buffers.
const baseMiB = 64

// HeapLimit returns the part of a cgroup's limit that Go may use. The rest is for the program's code,
// the kernel, and bursts.
func HeapLimit(cgroup int64) int64 { return cgroup / 10 * 9 }

// MemoryLimit returns how many bytes this process can use, 0 if there is no limit, and whether the
// garbage collector keeps to that.
func MemoryLimit() (limit int64, collected bool) {
	return memoryLimit(host.MemoryLimit(), debug.SetMemoryLimit(-1)) // which only reads it
}

// memoryLimit combines both limits. That of the heap counts as nine tenths of the memory.
func memoryLimit(cgroup, heap int64) (limit int64, collected bool) {
	if heap > math.MaxInt64/10 || cgroup > 0 && heap > cgroup {
		return cgroup, false
	}
	if limit = heap * 10 / 9; cgroup > 0 {
		limit = min(limit, cgroup)
	}
	return limit, true
}

// memory adds nodes whose limit is too low for a state that fills the quota. The benchmark "memory"
// checks both factors.
func (d *diagnosis) memory() {
	for _, n := range d.nodes {
		factor, remedy := 3.0, "set GOMEMLIMIT to nine tenths of that"
		if n.MemoryCollected {
			factor, remedy = 1.5, "give it more, with a GOMEMLIMIT of nine tenths if you set one"
		}

		need, has := int64(factor*float64(n.StateLimit))>>20+baseMiB, (n.MemoryLimit+1<<19)>>20
		if n.MemoryLimit == 0 || n.StateLimit == 0 || need <= has {
			continue
		}
		if fits := int64(float64(has-baseMiB) / factor); fits > 0 {
			remedy += fmt.Sprintf(", or lower the quota with `kith limits state_bytes=%dMiB`", fits)
		}
		d.add(kithtype.LevelWarning, "memory", "%s needs %d MiB when the keys fill their quota, and has %d MiB by its cgroup or GOMEMLIMIT: %s",
			n.Status.Name, need, has, remedy)
	}
}
