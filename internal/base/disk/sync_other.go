//go:build !linux

package disk

// Sync is fsync, or F_FULLFSYNC on Darwin.
func (f file) Sync() error { return f.File.Sync() }
