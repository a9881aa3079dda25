package secret

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/kith-go/kith/clusterkey"
)

func TestLoad(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir()) // on macOS it is behind a link
	if err != nil {
		t.Fatal(err)
	}
	k := clusterkey.New()
	write := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
		os.Chmod(path, mode) // regardless of the umask
		return path
	}
	if got, err := Load(write("key", k.Text()+"\n", 0o600)); err != nil || got != k {
		t.Errorf("Load = %v, %v", got, err)
	}
	for name, tc := range map[string]struct {
		path string
		want error
	}{
		"missing":   {filepath.Join(dir, "none"), os.ErrNotExist},
		"group":     {write("group", k.Text(), 0o660), ErrExposed},
		"world":     {write("world", k.Text(), 0o604), ErrExposed},
		"empty":     {write("empty", "", 0o600), clusterkey.ErrMalformed},
		"huge":      {write("huge", strings.Repeat("k", 1<<20), 0o600), clusterkey.ErrMalformed},
		"directory": {dir, nil},
	} {
		if tc.want == ErrExposed && runtime.GOOS == "windows" {
			continue // it has no permission bits
		}
		_, err := Load(tc.path)
		if err == nil || tc.want != nil && !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
		if err != nil && !strings.Contains(err.Error(), tc.path) {
			t.Errorf("%s: the error does not name %s: %v", name, tc.path, err)
		}
	}
}
