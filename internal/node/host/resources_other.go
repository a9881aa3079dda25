//go:build !darwin && !freebsd && !linux

package host

import "time"

// FreeSpace returns false: it is unknown on this system.
func FreeSpace(string) (free int64, ok bool) { return 0, false }

// Descriptors returns 0 for unknown.
func Descriptors() (open, limit int) { return 0, 0 }

// ProcessorTime returns 0 for unknown.
func ProcessorTime() time.Duration { return 0 }
