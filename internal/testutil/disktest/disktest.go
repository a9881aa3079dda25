// Package disktest puts real files on simulated disks.
package disktest

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/kith-go/kith/internal/base/disk"
)

// Import copies the real directory source to the directory target of fs.
func Import(fs disk.FS, target, source string) error {
	return filepath.WalkDir(source, func(path string, e os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		to := filepath.Join(target, strings.TrimPrefix(path, source))
		if e.IsDir() {
			return fs.MkdirAll(to)
		}

		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return disk.WriteFile(fs, to, data)
	})
}
