package host

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// MemoryLimit returns how many bytes the cgroups of this process allow, 0 if they set no limit or it
// is unknown.
func MemoryLimit() int64 { return cgroupLimit(os.DirFS("/")) }

// noLimit is the threshold for "unlimited". Version 1 of cgroups shows an even larger number
// instead of "max".
const noLimit = 1 << 62

// cgroupLimit returns the lowest limit of the process's cgroup and its ancestors. A container may
// see its own cgroup as the root, so directories that are missing do not count.
func cgroupLimit(root fs.FS) (lowest int64) {
	own, _ := fs.ReadFile(root, "proc/self/cgroup") // other systems have no such file
	for line := range strings.Lines(string(own)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, dir, _ := strings.Cut(line, ":")

		mount, files := "sys/fs/cgroup", []string{"memory.max", "memory.high"}
		if slices.Contains(strings.Split(controllers, ","), "memory") {
			mount, files = memoryMount(root, controllers), []string{"memory.limit_in_bytes"}
		} else if controllers != "" {
			continue
		}

		for dir = path.Join(mount, dir); strings.HasPrefix(dir, mount); dir = path.Dir(dir) {
			for _, name := range files {
				text, _ := fs.ReadFile(root, path.Join(dir, name))
				limit, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
				if limit > 0 && limit < noLimit && (lowest == 0 || limit < lowest) {
					lowest = limit
				}
			}
		}
	}
	return lowest
}

// memoryMount returns the directory of a cgroup v1 hierarchy. If a hierarchy has several
// controllers, its directory is named after all of them, or each controller has a link to it.
func memoryMount(root fs.FS, controllers string) string {
	mount := "sys/fs/cgroup/" + controllers
	if _, err := fs.Stat(root, mount); err != nil {
		return "sys/fs/cgroup/memory"
	}
	return mount
}
