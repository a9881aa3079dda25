package disk_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/storage/disk"
	"github.com/kith-go/kith/internal/testutil/bubble"
)

// TestWriterInVirtualTime: a program may test a node with a real state directory in a bubble. Time
// must pass there after a write; otherwise this test never ends.
func TestWriterInVirtualTime(t *testing.T) {
	f, err := disk.System{}.Create(filepath.Join(t.TempDir(), "file"))
	must(t, err)
	defer f.Close()

	bubble.Test(t, func(t *testing.T) {
		var w disk.Writer
		defer w.Close()

		must(t, w.Write(f, []byte("x"), 0, true))
		time.Sleep(time.Hour)
	})

	got := make([]byte, 2)
	if n, _ := f.ReadAt(got, 0); string(got[:n]) != "x" {
		t.Errorf("the file has %q, want x", got[:n])
	}
}
