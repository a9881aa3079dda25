package doctor

import (
	"math"
	"runtime/debug"

	"github.com/kith-go/kith/internal/node/host"
)

// HeapLimit returns the part of a cgroup's limit that Go may use. The rest is for the program's code,
// the kernel, and bursts.
func HeapLimit(cgroup int64) int64 { return cgroup / 10 * 9 }

// MemoryLimit returns how many bytes this process can use, 0 if there is no limit, and whether the
// garbage collector keeps to that.
func MemoryLimit() (limit int64, collected bool) {
	return memoryLimit(host.MemoryLimit(), debug.SetMemoryLimit(-1)) // -1 only reads the limit
}

// memoryLimit combines both limits. The heap limit counts as nine tenths of the memory.
func memoryLimit(cgroup, heap int64) (limit int64, collected bool) {
	if heap > math.MaxInt64/10 || cgroup > 0 && heap > cgroup {
		return cgroup, false
	}
	if limit = heap * 10 / 9; cgroup > 0 {
		limit = min(limit, cgroup)
	}
	return limit, true
}
