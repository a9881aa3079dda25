//go:build !linux

package safefile

import "io/fs"

// isOwn is never called: only Linux has ambiguous user IDs.
func isOwn(string, fs.FileInfo) bool { return true }
