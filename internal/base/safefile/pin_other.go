//go:build !linux

package safefile

// pin returns dir unchanged. On this system, Replace cannot prevent another process from replacing
// a directory with a link during the write.
func pin(dir string) (pinned string, release func(), err error) { return dir, func() {}, nil }
