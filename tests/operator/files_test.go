package operator_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/kith-go/kith/internal/base/disk"
)

// listFiles returns the files at and below path, sorted.
func listFiles(fs disk.FS, path string) []string {
	names, err := fs.List(path)
	if err != nil {
		f, err := fs.Open(path)
		if err != nil {
			return nil
		}
		f.Close()
		return []string{path}
	}

	var files []string
	for _, name := range names {
		files = append(files, listFiles(fs, filepath.Join(path, name))...)
	}
	return files
}

func readFile(fs disk.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	data := make([]byte, size)
	_, err = io.ReadFull(io.NewSectionReader(f, 0, size), data)
	return data, err
}

// exportState copies the state directory of m to a new directory of the real file system, which
// kith recover needs.
func (o *operator) exportState(m *machine) string {
	dir, err := os.MkdirTemp(o.dir, "export")
	o.must(err)

	fs := m.disk.Mount()
	for _, path := range listFiles(fs, m.dir) {
		data, err := readFile(fs, path)
		to := filepath.Join(dir, strings.TrimPrefix(path, m.dir))
		o.must(errors.Join(err, os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(to, data, 0o600)))
	}
	return dir
}
