//go:build !linux

package locate

// mountState finds mounted files only on Linux.
func mountState(string) (mounted, replaced bool) { return false, false }
