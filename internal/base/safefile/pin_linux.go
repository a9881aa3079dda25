package safefile

import (
	"fmt"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// pin returns a path that leads to the directory dir until release is called, even if another
// process replaces dir or its parents meanwhile. It fails if dir goes through a symbolic link.
func pin(dir string) (pinned string, release func(), err error) {
	fd, err := unix.Open("/", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	for name := range strings.SplitSeq(dir, "/") {
		if name == "" || err != nil {
			continue
		}
		parent := fd
		fd, err = unix.Openat(parent, name, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		unix.Close(parent)
	}
	if err != nil {
		return "", nil, &fs.PathError{Op: "open", Path: dir, Err: err}
	}
	pinned = fmt.Sprintf("/proc/self/fd/%d", fd)
	if _, err := os.Stat(pinned); err != nil { // there is no /proc
		pinned = dir
	}
	return pinned, func() { unix.Close(fd) }, nil
}
