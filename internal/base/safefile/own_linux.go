package safefile

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// isOwn reports whether a file belongs to this process's user, if its user ID is ambiguous. Only
// the owner may open a file with O_NOATIME. A link cannot be opened, and opening a pipe affects its
// writer, so for those the directory decides.
func isOwn(path string, info fs.FileInfo) bool {
	if !info.Mode().IsRegular() && !info.IsDir() {
		path = filepath.Dir(path)
	}

	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOATIME|syscall.O_NONBLOCK, 0)
	if err == nil {
		f.Close()
	}
	return err == nil
}
