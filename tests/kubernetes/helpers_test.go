package kubernetes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/process"
)

const (
	root  = "../.."
	chart = root + "/charts/kith"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// try runs a command with this input, and returns its standard output. The error has its output, too.
func try(input, name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Stdin = strings.NewReader(input)
	return process.Try(cmd)
}

// run is try for a command that must succeed.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := try("", name, args...)
	must(t, err)
	return out
}

// helmPath returns the Helm of .ci/helm, else that in PATH. Without one it skips the test. That is a
// failure with CI=true, unless the machine has no way to install it.
func helmPath(t *testing.T) string {
	t.Helper()
	long.Test(t)
	installed, err := filepath.Abs(root + "/bin/helm/bin/helm")
	must(t, err)
	for _, name := range []string{installed, "helm"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}

	if _, err := exec.LookPath("micromamba"); err == nil && os.Getenv("CI") == "true" {
		t.Fatal("Helm is missing, and CI=true forbids skipping: run .ci/helm")
	}
	t.Skip("Helm is missing: install micromamba, and run .ci/helm")
	return ""
}
