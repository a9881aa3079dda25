//go:build unix

package safefile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestCheck: a file and all links that lead to it must belong to root or to this user.
func TestCheck(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can change the owner of files")
	}
	const otherUID = 12345
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	at := func(name string) string { return filepath.Join(dir, name) }
	for _, sub := range []string{"real", "theirs"} {
		if err := errors.Join(os.Mkdir(at(sub), 0o755), os.WriteFile(at(sub+"/file"), nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for from, to := range map[string]string{
		"good": "real/file", "other-link": "real/file", "..data": "real", "swapped": "..data/file",
		"dir": "real", "loop": "loop", "absolute": at("good"), "up": "real/../real/file", "dangling": "nothing", "to-theirs": "theirs/file",
	} {
		if err := os.Symlink(to, at(from)); err != nil {
			t.Fatal(err)
		}
	}
	for _, given := range []string{"other-link", "theirs/file", "dir"} {
		if err := os.Lchown(at(given), otherUID, 0); err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]error{
		"real/file": nil, "good": nil, "swapped": nil, "absolute": nil, "up": nil, "real": nil,
		"theirs/file": ErrOtherUser, "to-theirs": ErrOtherUser, "other-link": ErrOtherUser, "dir/file": ErrOtherUser, "dir": ErrOtherUser,
		"nothing": fs.ErrNotExist, "dangling": fs.ErrNotExist, "nothing/file": fs.ErrNotExist,
	} {
		info, err := Check(at(path))
		if !errors.Is(err, want) || (err == nil) != (info != nil) {
			t.Errorf("%s: %v, want %v", path, err, want)
		}
		if want == ErrOtherUser && !strings.Contains(err.Error(), "12345") {
			t.Errorf("%s: the error does not name the owner: %v", path, err)
		}
	}
	for path, want := range map[string]error{"theirs/file": nil, "no/such/file": nil, "dir/new": ErrOtherUser, "other-link": ErrOtherUser, "..data/new": nil} {
		if err := CheckLinks(at(path)); !errors.Is(err, want) {
			t.Errorf("the links to %s: %v, want %v", path, err, want)
		}
	}
	if _, err := Check(at("loop")); err == nil {
		t.Error("no error for a loop of links")
	}
}
