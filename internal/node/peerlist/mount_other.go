//go:build !linux

package peerlist

// mountState finds mounted files only on Linux.
func mountState(string) (mounted, replaced bool) { return false, false }
