package locate

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

func TestMountedFile(t *testing.T) {
	outside, inside := filepath.Join(t.TempDir(), "peers.json"), filepath.Join(t.TempDir(), "peers.json")
	for _, path := range []string{outside, outside + ".new", inside} {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := checkMount(inside); got != nil {
		t.Errorf("an ordinary file: %v", got)
	}

	runtime.LockOSThread() // the thread ends with the test, and so does its namespace
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		t.Skip("needs root: ", err)
	}
	if err := errors.Join(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""), unix.Mount(outside, inside, "", unix.MS_BIND, "")); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(inside, 0)

	if got := checkMount(inside); len(got) != 1 || got[0].Effect != WouldMiss {
		t.Errorf("a mounted file: %v", got)
	}
	if err := os.Rename(outside+".new", outside); err != nil {
		t.Fatal(err)
	}
	if got := checkMount(inside); len(got) != 1 || got[0].Effect != Missed {
		t.Errorf("a replaced file: %v", got)
	}
}
