//go:build !linux

package safefile

// pin returns dir: on this system, Replace cannot prevent that others replace a directory by a link while it writes.
func pin(dir string) (pinned string, release func(), err error) { return dir, func() {}, nil }
