//go:build unix

package safefile

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"
)

func write(t *testing.T, path, content string, perm fs.FileMode) {
	t.Helper()
	if err := errors.Join(os.WriteFile(path, []byte(content), perm), os.Chmod(path, perm)); err != nil {
		t.Fatal(err)
	}
}

func TestReplacePermissions(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o027))
	for _, test := range []struct {
		name      string
		old, perm fs.FileMode // old is 0 without an old file
		want      fs.FileMode
	}{
		{"new file", 0, 0, 0o640},
		{"new file with permissions", 0, 0o666, 0o666},
		{"old file keeps its permissions", 0o604, 0, 0o604},
		{"old file gets other permissions", 0o644, 0o600, 0o600},
	} {
		path := filepath.Join(t.TempDir(), "file")
		owned := false
		if test.old != 0 {
			write(t, path, "old", test.old)
			owned = os.Chown(path, 12345, 12346) == nil // only root can
		}
		if err := Replace(path, []byte("new"), test.perm); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil || info.Mode().Perm() != test.want {
			t.Errorf("%s: mode %v, %v, want %v", test.name, info.Mode(), err, test.want)
		}
		if stat := info.Sys().(*syscall.Stat_t); owned && (stat.Uid != 12345 || stat.Gid != 12346) {
			t.Errorf("%s: owner became %d:%d", test.name, stat.Uid, stat.Gid)
		}
		if text, _ := os.ReadFile(path); string(text) != "new" {
			t.Errorf("%s: content %q", test.name, text)
		}
	}
}

func TestReplaceThroughLinks(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "real"), 0o755),
		os.Symlink("real", filepath.Join(dir, "..data")),
		os.Symlink("..data/file", filepath.Join(dir, "file"))); err != nil {
		t.Fatal(err)
	}
	for _, content := range []string{"the link dangles", "the link names a file"} {
		if err := Replace(filepath.Join(dir, "file"), []byte(content), 0); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(filepath.Join(dir, "real", "file")); err != nil || string(got) != content {
			t.Errorf("%s: the target holds %q, %v", content, got, err)
		}
		if info, err := os.Lstat(filepath.Join(dir, "file")); err != nil || info.Mode()&fs.ModeSymlink == 0 {
			t.Errorf("%s: the link was replaced: %v", content, err)
		}
	}
}

// TestReplaceFails: after an error the old content is there and nothing else.
func TestReplaceFails(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "directory"), 0o755), os.Symlink("loop", filepath.Join(dir, "loop"))); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"directory", "loop", "missing/file"} {
		if err := Replace(filepath.Join(dir, name), []byte("new"), 0); err == nil {
			t.Errorf("replaced %s", name)
		}
	}
	if err := Replace(os.DevNull, nil, 0); err == nil {
		t.Error("replaced a device")
	}
	if left, _ := os.ReadDir(dir); len(left) != 2 {
		t.Errorf("left behind: %v", left)
	}
}

func TestReplaceRemovesLeftovers(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	for name, age := range map[string]time.Duration{
		".file.00000001" + TempSuffix: time.Hour, // of a process that was killed
		".file.00000002" + TempSuffix: 0,         // being written
		".other.0000001" + TempSuffix: time.Hour,
	} {
		write(t, filepath.Join(dir, name), "", 0o600)
		if err := os.Chtimes(filepath.Join(dir, name), time.Time{}, time.Now().Add(-age)); err != nil {
			t.Fatal(err)
		}
	}
	if err := Replace(path, nil, 0); err != nil {
		t.Fatal(err)
	}
	if left, _ := os.ReadDir(dir); len(left) != 3 {
		t.Errorf("left: %v", left)
	}
}

// TestReplaceIsAtomic: readers beside a writer see one content or the other, whole.
func TestReplaceIsAtomic(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	contents := [][]byte{bytes.Repeat([]byte("a"), 10), bytes.Repeat([]byte("b"), 1<<16)}
	if err := Replace(path, contents[0], 0); err != nil {
		t.Fatal(err)
	}
	stop := make(chan struct{})
	var reader sync.WaitGroup
	reader.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, contents[0]) && !bytes.Equal(got, contents[1]) {
				t.Errorf("read %d bytes, %v", len(got), err)
				return
			}
		}
	})
	for i := range 50 {
		if err := Replace(path, contents[i%2], 0); err != nil {
			t.Error(err)
		}
	}
	close(stop)
	reader.Wait()
}
