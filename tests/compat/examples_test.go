//go:build unix

package compat

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

// listedCommit is the commit of listedRelease.
const listedCommit = "80653fb"

// oldExamples are the files of listedCommit that use only its public API: the programs with their
// tests, which run them as clusters of processes, and examples of the documentation. The tests need
// internal/leak.
var oldExamples = []string{
	"examples", "example_test.go", "peers/example_test.go", "peers/testdata",
	"kithtest/memnet/example_test.go", "internal/leak",
}

// exampleChanges are all changes that the code of the examples needs. Each follows a row of docs/reference/older-upgrades.md.
var exampleChanges = []struct{ file, listed, replacement string }{
	{"examples/three-of-n/main.go", "group.Member", "group.MemberInfo"},
}

// TestExamplesOfListedRelease puts the examples of 0.2.0 into a module of their own, which requires
// the current source, and runs their tests.
func TestExamplesOfListedRelease(t *testing.T) {
	long.Test(t)
	dir := checkOut(t, listedCommit, oldExamples...)
	makeModule(t, dir, absolute(t, *source))
	changeExamples(t, dir)

	output := runIn(t, dir, "go", "test", "-count=1", "-timeout=10m", "-p=2", "-v", "./...")
	for _, test := range []string{"TestFailover", "TestThreeOfFive", "ExampleNode_Query", "ExampleNode_Broadcast"} {
		if !strings.Contains(output, "--- PASS: "+test) {
			t.Errorf("%s has not run:\n%s", test, output)
		}
	}
}

// makeModule makes dir a module that uses the kith in root, and has its own internal packages.
func makeModule(t *testing.T, dir, root string) {
	t.Helper()
	const name = "example.com/old"
	for _, file := range []string{"go.mod", "go.sum"} {
		writeFile(t, filepath.Join(dir, file), readFile(t, filepath.Join(root, file)))
	}
	runIn(t, dir, "go", "mod", "edit", "-module="+name, "-require="+module+"@v0.0.0", "-replace="+module+"="+root)

	imports := strings.NewReplacer(module+"/internal/", name+"/internal/", module+"/examples/", name+"/examples/")
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, ".go") {
			writeFile(t, path, imports.Replace(readFile(t, path)))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// changeExamples applies exampleChanges, if docs/reference/older-upgrades.md states them.
func changeExamples(t *testing.T, dir string) {
	t.Helper()
	rows, _ := tableRows(readFile(t, upgradingPage), "Go API")
	for _, c := range exampleChanges {
		stated := slices.ContainsFunc(rows, func(r row) bool {
			return slices.Contains(r.names, c.listed) && strings.Contains(r.replacement, "`"+c.replacement+"`")
		})
		if !stated {
			t.Fatalf("docs/reference/older-upgrades.md does not say that %s replaces %s", c.replacement, c.listed)
		}

		path := filepath.Join(dir, c.file)
		writeFile(t, path, strings.ReplaceAll(readFile(t, path), c.listed, c.replacement))
	}

	// The page also says that texts of errors have changed. One example expects such a text.
	path := filepath.Join(dir, "peers/example_test.go")
	writeFile(t, path, strings.ReplaceAll(readFile(t, path), "ip_address, or else domain", "ip_address, domain"))
}

// runIn runs a program in a directory and returns its output. It fails the test if the program fails.
func runIn(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK=off")

	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, output)
	}
	return string(output)
}
