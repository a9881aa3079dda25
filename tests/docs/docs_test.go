// Package docs runs the programs and commands of README.md and the pages below docs. It has tests only.
//
// A fenced block marked "go" is a complete program or a fragment; fragments run with the variables ctx and node,
// a cluster of one, and must print what their comments "prints:" say. A block marked "sh" runs in a shell beside an agent. One marked "console" has commands on several machines, with their
// output. Blocks without a mark are not run. The tutorial and the ticket service of journals.md are scripts; see story.
// The commands of deploy.md need systemd, so tests/install runs them.
package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

const root = "../.."

// block is a fenced block of a page.
type block struct {
	name     string // such as "keys.md:12"
	language string
	text     string
	before   string // the page up to the block
}

var fence = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// pages returns the README and the pages of docs, relative to the root of the repository.
func pages(t *testing.T) []string {
	t.Helper()
	return glob(t, "README.md", "docs/*.md", "docs/*/*.md")
}

// pageBlocks returns the fenced blocks of a page.
func pageBlocks(t *testing.T, page string) (found []block) {
	t.Helper()
	text := readFile(t, filepath.Join(root, page))
	for _, m := range fence.FindAllStringSubmatchIndex(text, -1) {
		before := text[:m[0]]
		found = append(found, block{
			name:     fmt.Sprintf("%s:%d", filepath.Base(page), 1+strings.Count(before, "\n")),
			language: text[m[2]:m[3]],
			text:     text[m[4]:m[5]],
			before:   before,
		})
	}
	return found
}

// blocks returns the fenced blocks in this language of all pages but the tutorial.
func blocks(t *testing.T, language string) (found []block) {
	t.Helper()
	for _, page := range pages(t) {
		for _, b := range pageBlocks(t, page) {
			if b.language == language && page != "docs/tutorial.md" {
				found = append(found, b)
			}
		}
	}
	return found
}

// firstBlock returns the text of a page's first block in this language that begins with prefix.
func firstBlock(t *testing.T, page, language, prefix string) string {
	t.Helper()
	for _, b := range pageBlocks(t, page) {
		if b.language == language && strings.HasPrefix(b.text, prefix) {
			return b.text
		}
	}

	t.Fatalf("%s has no block of %s that begins with %q", page, language, prefix)
	return ""
}

// run runs a command and returns its output. It fails the test if the command fails.
func run(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// build builds a program of one file, and returns its path.
func build(t *testing.T, source string) string {
	t.Helper()
	return program{main: source}.build(t)
}

var imports = map[string]string{
	"runtime": "runtime",
	"rand":    "crypto/rand",
	"http":    "net/http",
	"forward": "github.com/kith-go/kith/forward",
	"replica": "github.com/kith-go/kith/replica",

	"bytes": "bytes", "context": "context", "errors": "errors", "fmt": "fmt", "io": "io", "log": "log", "strconv": "strconv", "time": "time",
	"kith": "github.com/kith-go/kith", "kv": "github.com/kith-go/kith/kv", "lock": "github.com/kith-go/kith/lock",
	"group": "github.com/kith-go/kith/group", "transport": "github.com/kith-go/kith/transport", "httpapi": "github.com/kith-go/kith/httpapi",
	"cron": "github.com/kith-go/kith/cron", "client": "github.com/kith-go/kith/client", "shard": "github.com/kith-go/kith/shard",
	"service": "github.com/kith-go/kith/service", "membership": "github.com/kith-go/kith/membership",
}

// TestFragments runs all fragments of Go on a cluster of one.
func TestFragments(t *testing.T) {
	long.Test(t)
	var main, functions strings.Builder
	for i, b := range blocks(t, "go") {
		if strings.HasPrefix(b.text, "package ") || // a program
			strings.HasPrefix(b.name, "web-services.md:") || // see TestWebServicesPage
			strings.HasPrefix(b.name, "testing.md:") { // see TestTestingPage
			continue
		}
		if rest, ok := strings.CutPrefix(b.text, "func run("); ok { // a replica.Program, which is only compiled
			fmt.Fprintf(&functions, "\nvar _ replica.Program = func(%s", rest)
			continue
		}
		fmt.Fprintf(&functions, "\nfunc fragment%d(ctx context.Context, node *kith.Node) error {\n%s}\n", i, b.text)
		fmt.Fprintf(&main, "\trun(%q, fragment%d)\n", b.name, i)
	}
	body := fmt.Sprintf(`
func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	node, err := kith.Start(ctx, kith.Config{Standalone: true})
	if err != nil {
		panic(err)
	}
	defer node.Close()
	run := func(name string, fragment func(context.Context, *kith.Node) error) {
		if err := fragment(ctx, node); err != nil && ctx.Err() != nil {
			panic(name + ": " + err.Error())
		} else if err != nil {
			fmt.Println(name, "returned", err)
		}
	}
%s}
%s`, main.String(), functions.String())
	var needed []string
	for name, path := range imports {
		if regexp.MustCompile(`\b` + name + `\.[A-Z]`).MatchString(body) {
			needed = append(needed, fmt.Sprintf("import %q\n", path))
		}
	}
	slices.Sort(needed)
	program := build(t, "package main\n\n"+strings.Join(needed, "")+body)
	out := run(t, t.TempDir(), []string{"PEERS_PATH=", "STATE_DIRECTORY=" + t.TempDir()}, program)
	if strings.Contains(out, "returned") {
		t.Errorf("fragments failed:\n%s", out)
	}
	for _, m := range regexp.MustCompile(`// prints: (.*)`).FindAllStringSubmatch(body, -1) {
		if !strings.Contains(out, m[1]) {
			t.Errorf("no fragment has printed %q:\n%s", m[1], out)
		}
	}
}

// writeReadmePeers writes the peers file of the README, with free ports.
func writeReadmePeers(t *testing.T, dir string) {
	t.Helper()
	list := firstBlock(t, "README.md", "json", "")
	for _, port := range []string{"6001", "6002", "6003"} {
		list = strings.Replace(list, port, fmt.Sprint(ports.Reserve(t)), 1)
	}
	if err := os.WriteFile(filepath.Join(dir, "peers.json"), []byte(list), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestCommands runs all shell commands, those of one document in the same directory.
func TestCommands(t *testing.T) {
	long.Test(t)
	bin := t.TempDir()
	run(t, root, nil, "go", "build", "-o", filepath.Join(bin, "kith"), "./cmd/kith")
	port := fmt.Sprint(ports.Reserve(t))
	env := []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "KITH_API=http://127.0.0.1:" + port, "PEERS_PATH=", "STATE_DIRECTORY=" + t.TempDir()}
	agent := start(t, t.TempDir(), env, filepath.Join(bin, "kith"), "agent", "--standalone", "--http", "127.0.0.1:"+port)
	wait.Until(t, "the agent listens", func() bool { return agent.contains("127.0.0.1:" + port) })
	dirs := make(map[string]string)
	for _, b := range blocks(t, "sh") {
		document, _, _ := strings.Cut(b.name, ":")
		if dirs[document] == "" {
			dirs[document] = t.TempDir()
		}
		t.Run(b.name, func(t *testing.T) {
			t.Log(run(t, dirs[document], env, "sh", "-ec", b.text))
		})
	}
}

// log is a running process and what it has printed.
type log struct{ *process.Process }

// start starts a process that ends with the test.
func start(t *testing.T, dir string, env []string, name string, args ...string) *log {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	return &log{process.Start(t, cmd)}
}

func (l *log) contains(text string) bool {
	return l.Stdout.Contains(text) || l.Stderr.Contains(text)
}
