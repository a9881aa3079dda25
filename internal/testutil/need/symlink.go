package need

import (
	"os"
	"runtime"
	"testing"
)

// Symlink creates a symbolic link, or fails the test. On Windows it skips the test instead: links
// need a privilege there, and Wine reports success without creating one.
func Symlink(t testing.TB, target, link string) {
	t.Helper()
	err := os.Symlink(target, link)
	if err == nil {
		_, err = os.Readlink(link)
	}

	if err != nil && runtime.GOOS == "windows" {
		t.Skipf("no symbolic links: %v", err)
	} else if err != nil {
		t.Fatal(err)
	}
}
