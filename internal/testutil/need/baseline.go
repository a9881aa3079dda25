package need

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// Baseline returns path, a file in the folder of a release in the repository's testdata. Only a clone
// has those folders. Without the folder, the test ends as in [Unmet].
func Baseline(t testing.TB, path string) string {
	t.Helper()
	dir := filepath.Dir(path)
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		Unmet(t, "%s is not part of the module's download: run this test in a clone", dir)
	}
	return path
}
