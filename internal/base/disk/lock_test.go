package disk_test

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/testutil/process"
)

// TestMain is also the process that holds a lock in TestLockEndsWithProcess.
func TestMain(m *testing.M) {
	if path := os.Getenv("DISK_TEST_LOCK"); path != "" {
		hold(path)
	}
	os.Exit(m.Run())
}

func hold(path string) {
	_, err := disk.System{}.Lock(path)
	if err != nil {
		os.Stderr.WriteString(err.Error() + "\n")
		os.Exit(1)
	}
	os.Stdout.WriteString("locked\n")
	time.Sleep(time.Hour) // until killed
}

// TestLockEndsWithProcess: the error names the process that holds the lock, and SIGKILL releases it.
func TestLockEndsWithProcess(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	cmd := process.Self()
	cmd.Env = append(os.Environ(), "DISK_TEST_LOCK="+path)
	holder := process.Start(t, cmd)
	holder.AwaitLine(t, "locked")

	_, err := disk.System{}.Lock(path)
	locked, ok := errors.AsType[*disk.LockedError](err)
	if !ok || locked.PID != holder.PID() {
		t.Errorf("%v; the holder is %d", err, holder.PID())
	}
	holder.Kill()
	held, err := disk.System{}.Lock(path)
	must(t, err)
	must(t, held.Close())
}

// TestUnlockWhileProcessesStart checks that a lock is free at once, although a new process has
// copies of all descriptors for a moment.
func TestUnlockWhileProcessesStart(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not fork")
	}
	path := filepath.Join(t.TempDir(), "lock")
	children := process.Churn(t, 50)
	for children.Err() == nil {
		held, err := disk.System{}.Lock(path)
		must(t, err)
		must(t, held.Close())
	}
}
