package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/process"
)

// checkout returns the root of the repository.
func checkout(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("../..")
	must(t, err)
	return dir
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// shell runs programs in a directory.
type shell struct {
	t   *testing.T
	dir string
	env []string
}

// newShell returns a shell with the test's environment and these variables.
func newShell(t *testing.T, dir string, env ...string) shell {
	return shell{t, dir, append(os.Environ(), env...)}
}

func (s shell) command(name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), name, args...)
	cmd.Dir, cmd.Env = s.dir, s.env
	return cmd
}

// run returns the standard output of a program without surrounding space. It ends the test if the
// program fails.
func (s shell) run(name string, args ...string) string {
	s.t.Helper()
	return strings.TrimSpace(process.Run(s.t, s.command(name, args...)))
}

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return string(text)
}

func wantText(t *testing.T, what, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Errorf("%s lacks %q:\n%.1000s", what, want, text)
	}
}
