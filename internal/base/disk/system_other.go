//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd || windows)

package disk

import (
	"errors"
	"os"
	"strings"
)

const nofollow = 0

// isTemporary compares text, because these systems have no common error numbers.
func isTemporary(err error) bool {
	if err == nil {
		return false
	}
	for _, text := range []string{"no space left", "too many open files", "cannot allocate memory"} {
		if strings.Contains(err.Error(), text) {
			return true
		}
	}
	return false
}

// lock fails: these systems have no suitable lock.
func lock(*os.File) error { return errors.ErrUnsupported }

func unlock(*os.File) {}
