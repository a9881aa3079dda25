package docs

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
)

const deploy = root + "/examples/deploy/"

// unitCommand returns the command of the systemd unit.
func unitCommand(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(deploy + "kith.service")
	if err != nil {
		t.Fatal(err)
	}
	return string(regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindSubmatch(text)[1])
}

// TestUnit has systemd check the unit, if it is installed.
func TestUnit(t *testing.T) {
	need.Program(t, "systemd-analyze", "systemd")
	text, err := os.ReadFile(deploy + "kith.service")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "kith.service")
	text = bytes.Replace(text, []byte("/usr/local/bin/kith"), []byte("/bin/true"), 1) // the program must exist
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	out, _ := exec.Command("systemd-analyze", "verify", "--man=no", path).CombinedOutput()
	for line := range strings.Lines(string(out)) { // other units of this system can have faults, too
		if strings.Contains(line, "kith.service") {
			t.Error(line)
		}
	}
}

// TestDeployProgram compiles the program of deploy.md, also where tests/install cannot run it.
func TestDeployProgram(t *testing.T) {
	long.Test(t)
	build(t, firstBlock(t, "docs/deploy.md", "go", "package "))
}
