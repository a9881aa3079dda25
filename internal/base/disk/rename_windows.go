package disk

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/windows"

	"github.com/kith-go/kith/internal/base/retry"
)

const renameTimeout = 2 * time.Second

// Rename is os.Rename, but retries for up to two seconds while access is denied. Windows neither
// renames nor replaces an open file, and other nodes and virus scanners open files for a moment.
func Rename(from, to string) error {
	ctx, cancel := context.WithTimeout(context.Background(), renameTimeout)
	defer cancel()

	delays := retry.Backoff{Min: time.Millisecond, Max: 50 * time.Millisecond}
	for {
		err := os.Rename(from, to)
		mayBeOpen := errors.Is(err, windows.ERROR_ACCESS_DENIED) || errors.Is(err, windows.ERROR_SHARING_VIOLATION)
		if !mayBeOpen || !delays.Sleep(ctx) {
			return err
		}
	}
}
