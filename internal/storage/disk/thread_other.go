//go:build !linux || !(amd64 || arm64)

package disk

import "os"

// thread exists only on Linux, on amd64 and arm64.
type thread struct{}

func startThread() *thread { return nil }

func (*thread) write(*os.File, []byte, int64) error { panic("disk: there is no thread") }

func (*thread) close() {}
