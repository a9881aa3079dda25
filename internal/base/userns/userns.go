// Package userns reports which user IDs are ambiguous in the user namespace of this process.
//
// Linux shows every user that a namespace does not map as one ID, usually the ID of "nobody". So a
// file or a socket with that ID may belong to root, to a stranger or, if the process runs with that ID,
// to the process's own user.
package userns

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"runtime"
	"strings"
)

const nobody = 65534

// IsAmbiguous reports whether uid also stands for users outside the namespace. It reads /proc.
func IsAmbiguous(uid uint32) bool {
	return runtime.GOOS == "linux" && uid != 0 && hasUnmappedUsers() && uid == overflowID()
}

// hasUnmappedUsers also reports true if it cannot read the mapping from /proc.
func hasUnmappedUsers() bool {
	mapping, err := os.ReadFile("/proc/self/uid_map")
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat("/proc/self"); err == nil { // the kernel has no user namespaces
			return false
		}
	}
	return !mapsAll(string(mapping))
}

// overflowID returns the ID that unmapped users get.
func overflowID() uint32 {
	uid := uint32(nobody)
	if text, err := os.ReadFile("/proc/sys/kernel/overflowuid"); err == nil { // a sandbox may hide it
		_, _ = fmt.Sscan(string(text), &uid)
	}
	return uid
}

// mapsAll reports whether the ranges of a uid_map, which never overlap, cover all users.
func mapsAll(mapping string) bool {
	var users uint64
	for line := range strings.Lines(mapping) {
		var inside, outside, count uint64
		_, _ = fmt.Sscan(line, &inside, &outside, &count) // an unreadable line maps no user
		users += count
	}
	return users >= math.MaxUint32
}
