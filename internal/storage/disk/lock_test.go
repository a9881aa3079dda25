package disk_test

import (
	"bufio"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/kith-go/kith/internal/storage/disk"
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
		os.Stdout.WriteString(err.Error() + "\n")
		os.Exit(1)
	}
	os.Stdout.WriteString("locked\n")
	select {} // until killed
}

// TestLockEndsWithProcess: the error names the process that holds the lock, and SIGKILL releases it.
func TestLockEndsWithProcess(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	holder := exec.Command(os.Args[0])
	holder.Env = append(os.Environ(), "DISK_TEST_LOCK="+path)
	out, err := holder.StdoutPipe()
	must(t, err)
	must(t, holder.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil || line != "locked\n" {
		t.Error(line, err)
	}
	_, err = disk.System{}.Lock(path)
	locked, ok := errors.AsType[*disk.LockedError](err)
	if !ok || locked.PID != holder.Process.Pid {
		t.Errorf("%v; the holder is %d", err, holder.Process.Pid)
	}
	must(t, holder.Process.Kill())
	holder.Wait() // returns that it was killed
	held, err := disk.System{}.Lock(path)
	must(t, err)
	must(t, held.Close())
}

// TestUnlockWhileProcessesStart checks that a lock is free at once, although a new process has
// copies of all descriptors for a moment.
func TestUnlockWhileProcessesStart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	children, done := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer done()
	starting.Go(func() {
		defer done()
		for range 50 {
			exec.CommandContext(children, os.Args[0], "-test.run=^$").Run()
		}
	})

	for children.Err() == nil {
		held, err := disk.System{}.Lock(path)
		must(t, err)
		must(t, held.Close())
	}
}
