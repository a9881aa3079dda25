//go:build unix && !solaris && !aix

package safefile

import (
	"context"
	"errors"
	"testing"
	"time"
)

// Waiting for a lock ends with the context, so another program that keeps the lock cannot keep a node from closing.
func TestLockDirEndsWithContext(t *testing.T) {
	dir := t.TempDir()
	locked, err := LockDir(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := LockDir(ctx, dir); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	locked.Close()
	again, err := LockDir(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	again.Close()
}
