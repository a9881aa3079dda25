package docs

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
)

// program is a Go program of the manual or of the examples.
type program struct {
	main   string            // the file with the function main
	others map[string]string // by name
}

// programs returns all programs, by their page or directory.
func programs(t *testing.T) map[string]program {
	t.Helper()
	all := make(map[string]program)
	for _, page := range pages(t) {
		p := program{others: make(map[string]string)}
		for _, b := range pageBlocks(t, page) {
			switch {
			case !strings.HasPrefix(b.text, "package main") || strings.Contains(b.text, `"testing"`):
			case !strings.Contains(b.text, "\nfunc main()"):
				p.others[fileName.FindStringSubmatch(b.before)[1]] = b.text // replaces an earlier version
			case p.main != "":
				t.Fatalf("%s is the second program of its page", b.name)
			default:
				p.main = b.text
				all[page] = p
			}
		}
	}

	for _, main := range glob(t, "examples/*/main.go", "*/examples/*/main.go") {
		dir := path.Dir(main)
		p := program{main: readFile(t, root+"/"+main), others: make(map[string]string)}
		for _, file := range glob(t, dir+"/*.go", dir+"/*.html") {
			if file != main && !strings.HasSuffix(file, "_test.go") {
				p.others[path.Base(file)] = readFile(t, root+"/"+file)
			}
		}
		all[dir] = p
	}
	return all
}

// glob returns the files of the repository that match the patterns.
func glob(t *testing.T, patterns ...string) (all []string) {
	t.Helper()
	for _, pattern := range patterns {
		files, err := fs.Glob(os.DirFS(root), pattern)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, files...)
	}
	return all
}

// build builds the program with the kith of this repository, and returns its path.
func (p program) build(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	executable := filepath.Join(dir, "program")

	args := []string{"build", "-o", executable, save(t, dir, "main.go", p.main)}
	for name, text := range p.others {
		if file := save(t, dir, name, text); strings.HasSuffix(name, ".go") {
			args = append(args, file)
		}
	}
	run(t, root, nil, "go", args...)
	return executable
}

// save writes a file, and returns its path.
func save(t *testing.T, dir, name, text string) string {
	t.Helper()
	file := filepath.Join(dir, name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// substitute replaces the matches of a pattern, and fails the test if there are none.
func substitute(t *testing.T, text, pattern, replacement string) string {
	t.Helper()
	re := regexp.MustCompile(pattern)
	if !re.MatchString(text) {
		t.Fatalf("there is no %q in\n%s", pattern, text)
	}
	return re.ReplaceAllString(text, replacement)
}

// confined returns the program with the paths and addresses of a [sandbox] as its defaults.
func (p program) confined() program {
	for pattern, replacement := range map[string]string{
		`"/var/lib/\w+"`:         `"state"`,
		`"/etc/kith/peers.json"`: `"peers.json"`,
		`":2034"`:                `getenv("HEALTH")`,
		`"[\w.]*:808\d"`:         `getenv("ADDR")`,
		`"(\w+://)[\d.]+:\d+`:    `"$1" + getenv("ADDR") + "`,
	} {
		p.main = regexp.MustCompile(pattern).ReplaceAllString(p.main, replacement)
	}
	p.others["getenv.go"] = `package main; import "os"; var getenv = os.Getenv`
	return p
}

// sandbox has the files and addresses of one replica.
type sandbox struct{ dir, name, addr, health string }

// newSandbox returns a sandbox for a cluster of one.
func newSandbox(t *testing.T) sandbox {
	t.Helper()
	s := sandbox{dir: t.TempDir(), addr: ports.Addr(t), health: ports.Addr(t)}
	save(t, s.dir, "peers.json",
		fmt.Sprintf(`{"replicas": [{"pid": 1, "name": "alpha", "ip_address": "127.0.0.1", "port": %d}]}`, ports.Reserve(t)))
	return s
}

// start starts a confined program, whose input stays open.
func (s sandbox) start(t *testing.T, executable string, args ...string) *log {
	t.Helper()
	cmd := exec.Command(executable, args...)
	cmd.Dir = s.dir
	cmd.Env = []string{
		"HOME=" + s.dir, "STATE_DIRECTORY=" + s.dir, "PEERS_PATH=peers.json", "KITH_STANDALONE=1",
		"NAME=" + s.name, "ADDR=" + s.addr, "HEALTH=" + s.health,
	}
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	return &log{process.Start(t, cmd)}
}

// TestProgramsFail runs each replica program of this module without arguments, and makes it fail. Its
// exit status must tell a supervisor so.
func TestProgramsFail(t *testing.T) {
	long.Test(t)
	for name, p := range programs(t) {
		if !strings.Contains(p.main, "replica.Run(") || strings.Contains(name, "/examples/") || name == "examples/webapp" {
			continue
		}

		t.Run(name, func(t *testing.T) {
			if name != "README.md" {
				long.Costly(t)
			}
			p.main = substitute(t, p.main, `replica\.Run\(`, "runAndCloseLater(")
			p.others["close_later.go"] = readFile(t, "testdata/close_later.go.txt")
			executable := p.confined().build(t)

			mustFail := func(s sandbox, fault, cause string) {
				t.Helper()
				replica := s.start(t, executable)
				if code := replica.AwaitExit(t); code != 1 || !replica.contains(cause) {
					t.Errorf("%s: the exit status is %d, want 1 and %q", fault, code, cause)
				}
			}

			s := newSandbox(t)
			save(t, s.dir, "peers.json", "{")
			mustFail(s, "the list is invalid", "peers.json")

			s = newSandbox(t)
			if name == "examples/fenced-writer" {
				mustFail(s, "the store is down", s.addr)
			} else {
				save(t, s.dir, "close", "")
				mustFail(s, "the node ends", "closing the node")
			}

			if strings.Contains(p.main, "http.Server") {
				s = newSandbox(t)
				taken, err := net.Listen("tcp", s.addr)
				if err != nil {
					t.Fatal(err)
				}
				defer taken.Close()
				mustFail(s, "the port is in use", s.addr)
			}
		})
	}
}

// TestProgramsKeepErrors reads all programs, also those that TestProgramsFail cannot run.
func TestProgramsKeepErrors(t *testing.T) {
	for name, p := range programs(t) {
		for _, slip := range slips(t, p.main) {
			t.Errorf("%s %s", name, slip)
		}
	}
}

func TestSlips(t *testing.T) {
	for body, want := range map[string]int{
		`use(os.Args[1])`:                                  1,
		`if len(os.Args) > 1 { use(os.Args[1]) }`:          0,
		`if err != nil { log.Print(err); return }`:         1,
		`for { if err != nil { log.Print(err); break } }`:  1,
		`if err != nil { log.Fatal(err) }`:                 0,
		`r.Serve(server)`:                                  0,
		`go server.Serve(listener)`:                        1,
		`go func() { log.Print(g.Lead(ctx, 1, work)) }()`:  1,
		`go func() { defer stop(); work() }()`:             1,
		`go func() { failed <- server.Serve(listener) }()`: 0,
	} {
		if got := slips(t, "package main; func main() {"+body+"}"); len(got) != want {
			t.Errorf("%s: got %q, want %d", body, got, want)
		}
	}
}

// slips returns the places where a program can panic without arguments, or end with status 0 after a
// failure.
func slips(t *testing.T, source string) (found []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "main.go", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	text := func(n ast.Node) string { return source[n.Pos()-file.FileStart : n.End()-file.FileStart] }
	dropped := regexp.MustCompile(`^(go |log\.Print\w*\()?\w+\.(Lead|Run|Serve|ListenAndServe)\(`)
	onlyLogged := regexp.MustCompile(`log\.Print.*[;\n]\s*(return( nil)?|break)\s*}$`)

	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.IndexExpr:
			if list := types.ExprString(n.X); strings.Contains(list, ".Args") && !strings.Contains(source, "len("+list+")") {
				found = append(found, "panics without arguments: "+text(n))
			}
		case *ast.IfStmt:
			if strings.Contains(text(n.Cond), "err != nil") && onlyLogged.MatchString(text(n.Body)) {
				found = append(found, "only logs the error that ends it: "+text(n))
			}
		case *ast.GoStmt, *ast.ExprStmt:
			if dropped.MatchString(text(n)) && !strings.HasPrefix(text(n), "r.") { // a Replica's methods have no result
				found = append(found, "drops an error: "+text(n))
			} else if strings.HasPrefix(text(n), "go ") && strings.Contains(text(n), "stop()") {
				found = append(found, "treats a failure like a signal: "+text(n))
			}
		}
	}
	return found
}
