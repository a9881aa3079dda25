//go:build !windows

package sockerr

import "syscall"

// equivalents returns nothing: the system uses the numbers of package syscall.
func equivalents(syscall.Errno) []syscall.Errno { return nil }
