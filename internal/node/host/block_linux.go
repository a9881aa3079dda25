package host

import (
	"cmp"
	"syscall"
)

// blockSize returns the unit of the block counts in s. Bsize is the best size of a transfer, which
// is far larger on some file systems, such as virtiofs.
func blockSize(s *syscall.Statfs_t) int64 { return int64(cmp.Or(s.Frsize, s.Bsize)) }
