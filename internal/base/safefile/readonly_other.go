//go:build !linux

package safefile

// ReadOnly reports whether the file system at path is mounted read-only; false where that is unknown.
func ReadOnly(string) bool { return false }
