//go:build unix

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSaveKeepsPermissions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "object")
	for _, want := range []os.FileMode{0o600, 0o640} {
		if err := save(path, strings.NewReader("content")); err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(path); err != nil || info.Mode() != want {
			t.Errorf("got %v, %v, want mode %v", info, err, want)
		}

		if err := os.Chmod(path, 0o640); err != nil {
			t.Fatal(err)
		}
	}
}
