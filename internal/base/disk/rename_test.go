package disk_test

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
)

func TestReplaceOpenFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "file")
		must(t, disk.WriteFile(disk.System{}, path, []byte("first")))
		reader, err := os.Open(path)
		must(t, err)
		defer reader.Close()

		err = disk.WriteFile(disk.System{}, path, []byte("second"))
		if (err != nil) != (runtime.GOOS == "windows") {
			t.Errorf("with a reader that stays: %v", err)
		}

		time.AfterFunc(time.Second, func() { reader.Close() })
		must(t, disk.WriteFile(disk.System{}, path, []byte("third")))
		if got, err := os.ReadFile(path); string(got) != "third" {
			t.Errorf("the file has %q, error %v", got, err)
		}
	})
}
