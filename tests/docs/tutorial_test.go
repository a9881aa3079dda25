package docs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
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

// TestTutorial follows docs/tutorial.md in one shell, on free ports.
func TestTutorial(t *testing.T) {
	long.Test(t)
	python, err := exec.LookPath(findPyZMQ(t))
	if err != nil {
		t.Fatal(err)
	}
	bin := t.TempDir()
	if err := os.Symlink(python, filepath.Join(bin, "python3")); err != nil {
		t.Fatal(err)
	}

	story := newStory(t, pageBlocks(t, "docs/tutorial.md"))
	story.script = fmt.Sprintf("PATH=%q:$PATH\n", bin) + story.script
	story.follow(t, withoutKillNotes)
}

// withoutKillNotes removes the lines in which the shell reports a killed job, at a time of its choice.
func withoutKillNotes(text string) string {
	return regexp.MustCompile(`(?m)^.* Killed .*\n`).ReplaceAllString(text, "")
}

// story is a page that a reader follows in one shell.
type story struct {
	script  string   // saves the page's files, and runs its commands
	outputs []string // the blocks marked "text"
}

// The sentence before a file ends with its name. The sentence before an addition also says where it goes.
var (
	fileName  = regexp.MustCompile("`([\\w.]+)`:\\s*$")
	insertion = regexp.MustCompile("above the line with `([^`]+)` in `[\\w.]+`:\\s*$")
)

// newStory reads the blocks of a page.
func newStory(t *testing.T, blocks []block) (s story) {
	files := make(map[string]string)
	for _, b := range blocks {
		switch name := fileName.FindStringSubmatch(b.before); {
		case b.language == "sh" || b.language == "bash":
			s.script += b.text
		case b.language == "text":
			s.outputs = append(s.outputs, b.text)
		case name != nil:
			files[name[1]] = edited(t, files[name[1]], b)
			s.script += saveCommand(name[1], files[name[1]])
		default:
			t.Fatalf("%s is not a command, an output or a file", b.name)
		}
	}

	if len(s.outputs) == 0 {
		t.Fatal("the page shows no output")
	}
	return s
}

// edited returns a file after the reader has added a block to it, or replaced it with the block.
func edited(t *testing.T, file string, b block) string {
	where := insertion.FindStringSubmatch(b.before)
	if where == nil {
		return b.text
	}
	if n := strings.Count(file, where[1]); n != 1 {
		t.Fatalf("%s: the file has %q %d times", b.name, where[1], n)
	}

	lines := slices.Collect(strings.Lines(file))
	at := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, where[1]) })
	return strings.Join(slices.Insert(lines, at, b.text), "")
}

// saveCommand returns a shell command that writes a file.
func saveCommand(name, text string) string {
	return fmt.Sprintf("cat >%s <<'END'\n%sEND\n", name, text)
}

// follow runs the script, which must print the outputs in order. mask removes what may differ.
func (s story) follow(t *testing.T, mask func(string) string) {
	out := runScript(t, goFromCheckout+withFreePorts(t, s.script))
	t.Log(out)

	rest := mask(out)
	for _, want := range s.outputs {
		var found bool
		if _, rest, found = strings.Cut(rest, mask(want)); !found {
			t.Fatalf("the output lacks\n%s", want)
		}
	}
}

// withFreePorts replaces each port of a story with a reserved one.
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
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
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
