//go:build unix

package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

var (
	compileError = regexp.MustCompile(`(?m)^(?:\S*/)?(\w+_test\.go):(\d+):\d+: (.*)`)
	testFunction = regexp.MustCompile(`^(Test|Example|Fuzz)`)
)

// compileTests builds the tests in dir. Tests of another release can use unexported names that have
// changed, so it removes each declaration that does not compile. It returns the removed tests, with
// the compiler's reasons.
func compileTests(t *testing.T, dir string) (binary string, removed map[string]string) {
	t.Helper()
	binary, removed = filepath.Join(t.TempDir(), "tests"), map[string]string{}
	for {
		cmd := exec.CommandContext(t.Context(), "go", "test", "-c", "-trimpath", "-vet=off", "-o", binary)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off")
		output, err := cmd.CombinedOutput()
		if err == nil {
			return binary, removed
		}

		progress := false
		for _, match := range compileError.FindAllStringSubmatch(string(output), -1) {
			line, _ := strconv.Atoi(match[2])
			node := removeDeclaration(t, filepath.Join(dir, match[1]), line)
			if f, ok := node.(*ast.FuncDecl); ok && f.Recv == nil && testFunction.MatchString(f.Name.Name) {
				removed[f.Name.Name] = match[0]
			}
			progress = progress || node != nil
		}
		if !progress {
			t.Fatalf("go test -c: %v\n%s", err, output)
		}
	}
}

// removeDeclaration removes the function, import, type or value at a line of a file, and returns it;
// nil if there is none. All other lines keep their numbers.
func removeDeclaration(t *testing.T, path string, line int) ast.Node {
	t.Helper()
	fset, text := token.NewFileSet(), readFile(t, path)
	file, err := parser.ParseFile(fset, path, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}

	var nodes []ast.Node
	for _, declaration := range file.Decls {
		if group, ok := declaration.(*ast.GenDecl); ok && group.Lparen.IsValid() {
			for _, spec := range group.Specs {
				nodes = append(nodes, spec)
			}
		} else {
			nodes = append(nodes, declaration)
		}
	}

	for _, node := range nodes {
		if from, to := fset.Position(node.Pos()), fset.Position(node.End()); from.Line <= line && line <= to.Line {
			writeFile(t, path, text[:from.Offset]+strings.Repeat("\n", to.Line-from.Line)+text[to.Offset:])
			return node
		}
	}
	return nil
}

func TestCheckPackage(t *testing.T) {
	long.Test(t)
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "go.mod"), "module sample\ngo 1.26\n")
	writeFile(t, filepath.Join(dir, "sample_test.go"), `package sample

import (
	"fmt"
	"testing"
)

func helper() { fmt.Println(gone) }

func TestOutdated(t *testing.T)       { helper() }
func TestListedOutdated(t *testing.T) { helper() }
func TestListedPanic(t *testing.T)    { panic("changed") }
func TestPasses(t *testing.T)         {}
func TestLucky(t *testing.T)          {}
func TestUnlucky(t *testing.T)        { t.Fail() }
func TestSame(t *testing.T)           { t.Fail() }
func TestSameName(t *testing.T)       { t.Fail() }
func TestTable(t *testing.T) {
	t.Run("listed", func(t *testing.T) { t.Fail() })
	t.Run("other", func(t *testing.T) { t.Fail() })
}
`)

	got := checkPackage(t, dir, []string{
		"TestListedOutdated", "TestListedPanic", "TestPasses", "TestLucky?", "TestUnlucky?", "TestMissing", "TestTable/listed",
	}, []string{"TestSame"})
	want := []string{
		"TestOutdated is not listed, and does not compile",
		"TestPasses is listed, but does not fail",
		"TestMissing is listed, but does not exist",
		"tests fail that are not listed: [TestSameName TestTable TestTable/other]",
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		t.Errorf("got the problems %q, want %q", got, want)
	}
}
