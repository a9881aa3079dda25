//go:build !windows

package disk

import "os"

// Rename is os.Rename. On Windows it also waits for readers of the files.
func Rename(from, to string) error { return os.Rename(from, to) }
