package safefile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestReplaceRace: another user who owns a directory replaces it by a link to another one, again and again. Nothing is ever written there.
func TestReplaceRace(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can make links of other users")
	}
	const other = 12345
	dir := t.TempDir()
	theirs, aside, link, secret := filepath.Join(dir, "theirs"), filepath.Join(dir, "aside"), filepath.Join(dir, "link"), filepath.Join(dir, "secret")
	if err := errors.Join(os.Mkdir(theirs, 0o755), os.Chown(theirs, other, other), os.Mkdir(secret, 0o700),
		os.Symlink(secret, link), os.Lchown(link, other, other)); err != nil {
		t.Fatal(err)
	}
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			default:
			}
			os.Rename(theirs, aside)
			os.Rename(link, theirs)
			os.Rename(theirs, link)
			os.Rename(aside, theirs)
		}
	}()
	refused, written := 0, 0
	for deadline := time.Now().Add(500 * time.Millisecond); time.Now().Before(deadline); {
		if err := Replace(filepath.Join(theirs, "file"), []byte("content"), 0); err != nil {
			refused++
		} else {
			written++
		}
	}
	close(stop)
	<-stopped
	t.Logf("%d files were written, %d refused", written, refused)
	if left, err := os.ReadDir(secret); err != nil || len(left) != 0 {
		t.Errorf("written through a link of another user: %v, %v", left, err)
	}
}

// TestReplaceLinkOfOther: a link that another user has made is refused.
func TestReplaceLinkOfOther(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can make links of other users")
	}
	dir := t.TempDir()
	target, link := filepath.Join(dir, "target"), filepath.Join(dir, "link")
	write(t, target, "old", 0o600)
	if err := errors.Join(os.Symlink(target, link), os.Lchown(link, 12345, 12345)); err != nil {
		t.Fatal(err)
	}
	if err := Replace(link, []byte("new"), 0o666); !errors.Is(err, ErrOtherUser) {
		t.Errorf("Replace: %v", err)
	}
	if text, _ := os.ReadFile(target); string(text) != "old" {
		t.Errorf("the target has %q", text)
	}
}
