package disk_test

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/base/disk"
)

func TestFailedSyncNamesTheFile(t *testing.T) {
	f, err := disk.System{}.Open(os.DevNull)
	must(t, err)
	defer f.Close()

	err = f.Sync()
	e, ok := errors.AsType[*os.PathError](err)
	if !ok || e.Op != "fdatasync" || e.Path != os.DevNull || !errors.Is(err, syscall.EINVAL) {
		t.Errorf("Sync: %v", err)
	}
}

func TestFullDeviceIsTemporary(t *testing.T) {
	f, err := disk.System{}.Open("/dev/full")
	must(t, err)
	defer f.Close()

	if _, err := f.WriteAt([]byte("x"), 0); !disk.IsTemporary(err) {
		t.Errorf("WriteAt: %v", err)
	}
}
