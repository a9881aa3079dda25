//go:build !linux || !(amd64 || arm64) || go1.27

package disk

import "os"

// thread exists only on Linux, on amd64 and arm64. It relies on private functions of the runtime, so
// it is also left out with versions of Go that it was not tested with.
type thread struct{}

func startThread() *thread { return nil }

func (*thread) write(*os.File, []byte, int64) error { panic("disk: there is no thread") }

func (*thread) close() {}
