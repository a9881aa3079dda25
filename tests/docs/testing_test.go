package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

// TestTestingPage runs the tests of docs/testing.md, whose blocks of Go form one file.
func TestTestingPage(t *testing.T) {
	long.Test(t)
	var source strings.Builder
	for _, b := range blocks(t, "go") {
		if strings.HasPrefix(b.name, "testing.md:") {
			source.WriteString(b.text + "\n")
		}
	}
	file := filepath.Join(t.TempDir(), "app_test.go")
	if err := os.WriteFile(file, []byte(source.String()), 0o600); err != nil {
		t.Fatal(err)
	}

	out := run(t, root, []string{"PEERS_PATH="}, "go", "test", "-v", "-vet=off", "-timeout", "2m", file)
	passed, want := strings.Count(out, "--- PASS: "), strings.Count(source.String(), "\nfunc Test")
	if want == 0 || passed != want {
		t.Errorf("%d of %d tests passed:\n%s", passed, want, out)
	}
}
