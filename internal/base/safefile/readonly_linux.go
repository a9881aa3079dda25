package safefile

import "syscall"

// ReadOnly reports whether the file system at path is mounted read-only, so that neither files
// there nor their permissions can change.
func ReadOnly(path string) bool {
	var stat syscall.Statfs_t
	return syscall.Statfs(path, &stat) == nil && stat.Flags&syscall.MS_RDONLY != 0
}
