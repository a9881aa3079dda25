package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
)

// repository is a scratch repository with kith's scripts. Its directory bin is first in PATH.
//
// Tests that use one must not be parallel: Linux refuses to run a new script while a process that
// another test is starting still has it open.
type repository struct {
	t   *testing.T
	dir string
}

func newRepository(t *testing.T) repository {
	long.Test(t)
	need.Program(t, "git", "git")

	r := repository{t, t.TempDir()}
	for _, dir := range []string{".ci", "packaging"} {
		r.must(os.CopyFS(filepath.Join(r.dir, dir), os.DirFS("../../"+dir)))
	}
	r.run(0, "git init -q -b main && git config user.name test && git config user.email test@example.com")
	r.run(0, "git config maintenance.auto false")
	r.commit(".gitignore", "/bin/")
	return r
}

func (r repository) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r repository) write(name, text string) {
	r.t.Helper()
	path := filepath.Join(r.dir, name)
	r.must(os.MkdirAll(filepath.Dir(path), 0o755))
	r.must(os.WriteFile(path, []byte(text+"\n"), 0o755))
}

// fake replaces a program with a shell script.
func (r repository) fake(program, script string) { r.write("bin/"+program, "#!/bin/sh\n"+script) }

// commit writes a file, commits all changes, and returns the short hash.
func (r repository) commit(name, text string) string {
	r.t.Helper()
	r.write(name, text)
	return r.run(0, "git add --all && git commit -q -m change && git rev-parse HEAD")[:8]
}

// run returns the output of a shell script, which must have this exit code and print each wanted text.
// The output has one space between words.
func (r repository) run(code int, script string, wanted ...string) string {
	r.t.Helper()
	cmd := exec.CommandContext(r.t.Context(), "bash", "-c", script)
	cmd.Dir = r.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // away from the terminal and the test's process group
	cmd.Env = []string{"PATH=" + r.dir + "/bin:" + os.Getenv("PATH"), "HOME=" + r.dir, "GIT_CONFIG_NOSYSTEM=1"}

	output, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		r.t.Fatalf("%s: got %v, want exit code %d:\n%s", script, err, code, output)
	}

	text := strings.Join(strings.Fields(string(output)), " ")
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			r.t.Errorf("the output of %s lacks %q:\n%s", script, want, output)
		}
	}
	return text
}

// prints checks the whole output of a script.
func (r repository) prints(script, want string) {
	r.t.Helper()
	if got := r.run(0, script); got != want {
		r.t.Errorf("%s prints %q, want %q", script, got, want)
	}
}
