package locate

import "golang.org/x/sys/unix"

// mountState reports whether the file at path is a mount point, and whether the mount's source file
// has been deleted or replaced. Kernels before 5.8 report no mount points.
func mountState(path string) (mounted, replaced bool) {
	var s unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_NLINK, &s) != nil {
		return false, false
	}
	return s.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0, s.Nlink == 0
}
