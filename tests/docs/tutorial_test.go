package docs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
)

// goFromCheckout makes the command go take kith from the directory $CHECKOUT. Package tests/install
// covers the download. In a workspace, a build reuses the packages that the checkout has compiled.
const goFromCheckout = `
go() {
	case "$*" in
	"mod init "*)
		command go "$@"
		command go mod edit -replace "github.com/kith-go/kith=$CHECKOUT"
		cp "$CHECKOUT/go.sum" .
		workspace=$PWD/checkout.work
		GOWORK=$workspace command go work init . "$CHECKOUT"
		;;
	"install github.com/kith-go/kith/"*@latest) command go -C "$CHECKOUT" install "${2%@latest}" ;;
	build | test) command go list -deps -test >/dev/null && GOWORK=$workspace command go "$@" ;; # go.mod must suffice
	*) command go "$@" ;;
	esac
}
`

// TestTutorial follows docs/tutorial.md in one shell, on free ports. The blocks marked "text" must
// appear in the output, in order; the names of nodes may differ.
func TestTutorial(t *testing.T) {
	long.Test(t)
	need.Program(t, "curl", "curl")

	script, outputs := tutorialScript(t)
	out := runScript(t, goFromCheckout+withFreePorts(t, script))
	t.Log(out)

	names := regexp.MustCompile(`\b(alpha|bravo|charlie|delta)\b`)
	rest := names.ReplaceAllString(out, "NODE")
	for _, b := range outputs {
		var found bool
		if _, rest, found = strings.Cut(rest, names.ReplaceAllString(b.text, "NODE")); !found {
			t.Fatalf("%s: the output lacks\n%s", b.name, b.text)
		}
	}
}

// tutorialScript returns a script that saves the files of the tutorial and runs its commands, and
// the blocks with their output. The sentence before a file ends with its name.
func tutorialScript(t *testing.T) (script string, outputs []block) {
	fileName := regexp.MustCompile("`([\\w.]+)`:\\s*$")
	for _, b := range pageBlocks(t, "docs/tutorial.md") {
		switch name := fileName.FindStringSubmatch(b.before); {
		case b.language == "sh":
			script += b.text
		case b.language == "text":
			outputs = append(outputs, b)
		case name != nil:
			script += fmt.Sprintf("cat >%s <<'END'\n%sEND\n", name[1], b.text)
		default:
			t.Fatalf("%s is not a command, an output or a file", b.name)
		}
	}

	if len(outputs) == 0 {
		t.Fatal("the tutorial shows no output")
	}
	return script, outputs
}

// withFreePorts replaces each port of the tutorial with a reserved one.
func withFreePorts(t *testing.T, script string) string {
	free := make(map[string]string)
	return regexp.MustCompile(`\b(600|808)\d\b`).ReplaceAllStringFunc(script, func(port string) string {
		if free[port] == "" {
			free[port] = fmt.Sprint(ports.Reserve(t))
		}
		return free[port]
	})
}

// runScript runs a script with bash in an empty directory, and returns its output. It fails the
// test if a command fails. No process of the script outlives the call.
func runScript(t *testing.T, script string) string {
	t.Helper()
	checkout, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()

	dir := t.TempDir()
	cmd := exec.CommandContext(ctx, "bash", "-ec", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CHECKOUT="+checkout, "GOWORK=off",
		"PEERS_PATH=", "KITH_API=", "KITH_NODE=", "KITH_KEY_FILE=", "no_proxy=127.0.0.1")
	var out process.Output
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &out, time.Second

	shell := process.Start(t, cmd)
	err = shell.Wait()
	shell.KillGroup()
	if err != nil {
		logs, _ := filepath.Glob(filepath.Join(dir, "*", "*.log"))
		for _, path := range logs {
			t.Logf("%s:\n%s", filepath.Base(path), readFile(t, path))
		}
		t.Fatalf("%v\n%s", err, &out)
	}
	return out.String()
}
