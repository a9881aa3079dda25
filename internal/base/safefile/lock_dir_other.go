//go:build !unix || solaris || aix

package safefile

import (
	"context"
	"io"
	"os"
)

// LockDir only creates the directory, which cannot be locked here.
func LockDir(_ context.Context, dir string) (io.Closer, error) {
	return io.NopCloser(nil), os.MkdirAll(dir, 0o755)
}
