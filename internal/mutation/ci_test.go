package mutation

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// leftToRelease lists the bugs whose tests may be costly. They cost only availability. Every other
// bug counts as a safety bug.
var leftToRelease = []Kind{
	DialNameOnly,
	RenewWithoutWriting,
	StepDownAtOnce,
	TrustHeartbeats,
}

// CI does not run TestEachBugIsCaught, so it notices a safety bug only if it runs the listed test.
func TestCIRunsSafetyTests(t *testing.T) {
	packages := make(map[string]functions)
	for _, c := range detections {
		if packages[c.pkg] == nil {
			packages[c.pkg] = parseTests(t, filepath.Join("../..", c.pkg))
		}

		pattern, _, _ := strings.Cut(c.run, "/")
		name, declared := strings.Trim(pattern, "^$"), packages[c.pkg]
		switch {
		case declared[name] == nil:
			t.Errorf("%s: %s has no %s", c.bug, c.pkg, name)
		case !slices.Contains(leftToRelease, c.bug) && declared.isCostly(name, make(map[string]bool)):
			t.Errorf("%s: CI skips %s in %s as costly; use long.Test in it and in its helpers", c.bug, name, c.pkg)
		}
	}
}

// functions contains the functions and methods in the test files of a directory, by name.
type functions map[string][]*ast.FuncDecl

func parseTests(t *testing.T, dir string) functions {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}

	declared := make(functions)
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok {
				declared[fn.Name.Name] = append(declared[fn.Name.Name], fn)
			}
		}
	}
	return declared
}

// isCostly reports whether name is long.Costly or long.BriefVariable, or a function that uses one
// of them, directly or through helpers. It compares names only, and skips those in seen.
func (f functions) isCostly(name string, seen map[string]bool) bool {
	if name == "Costly" || name == "BriefVariable" {
		return true
	}
	if seen[name] {
		return false
	}
	seen[name] = true

	for _, fn := range f[name] {
		for node := range ast.Preorder(fn) {
			if id, ok := node.(*ast.Ident); ok && f.isCostly(id.Name, seen) {
				return true
			}
		}
	}
	return false
}
