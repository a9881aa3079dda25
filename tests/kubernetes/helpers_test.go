package kubernetes

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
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

// try runs a command with this input, and returns its standard output. The error has all its output.
func try(input, name string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(name, args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr

	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%.4000s%s", name, strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), err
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
