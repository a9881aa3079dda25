//go:build unix && !solaris && !aix

package safefile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"
)

// LockDir waits until no other process of kith edits files in the directory, and locks other
// processes out until the result is closed. It creates the directory if necessary, and fails if ctx
// ends first. Some file systems have no locks.
func LockDir(ctx context.Context, dir string) (io.Closer, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) && !errors.Is(err, syscall.EINTR) {
			return f, nil
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			f.Close()
			return nil, fmt.Errorf("%s is locked by another process (see: fuser -v %s): %w", dir, dir, context.Cause(ctx))
		}
	}
}
