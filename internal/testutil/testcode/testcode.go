// Package testcode reads the source of tests, to tell which of them use a name.
package testcode

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
)

// Uses returns an entry for each test in dir, whatever its build tags. The entry is true if the test has
// one of the names, or a declaration that it can reach in the directory's test files has. Uses
// compares names only, so it can err towards true. TestMain counts for all tests.
func Uses(dir string, names ...string) (map[string]bool, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		return nil, err
	}

	code, tests := make(declarations), make(map[string]bool)
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}

		for _, declaration := range file.Decls {
			code.add(declaration)
			if f, ok := declaration.(*ast.FuncDecl); ok && f.Recv == nil && strings.HasPrefix(f.Name.Name, "Test") {
				tests[f.Name.Name] = false
			}
		}
	}

	delete(tests, "TestMain")
	for test := range tests {
		seen := make(map[string]bool)
		tests[test] = code.reaches(test, names, seen) || code.reaches("TestMain", names, seen)
	}
	return tests, nil
}

// declarations has the functions, methods and variables of a directory, by name.
type declarations map[string][]ast.Node

func (d declarations) add(declaration ast.Decl) {
	switch declaration := declaration.(type) {
	case *ast.FuncDecl:
		d[declaration.Name.Name] = append(d[declaration.Name.Name], declaration)
	case *ast.GenDecl:
		for _, spec := range declaration.Specs {
			if value, ok := spec.(*ast.ValueSpec); ok {
				for _, name := range value.Names {
					d[name.Name] = append(d[name.Name], value)
				}
			}
		}
	}
}

// reaches reports whether name is among the targets, or its declaration leads to one. It skips the
// names in seen.
func (d declarations) reaches(name string, targets []string, seen map[string]bool) bool {
	if slices.Contains(targets, name) {
		return true
	}
	if seen[name] || name == "_" {
		return false
	}
	seen[name] = true

	for _, declaration := range d[name] {
		for node := range ast.Preorder(declaration) {
			if id, ok := node.(*ast.Ident); ok && d.reaches(id.Name, targets, seen) {
				return true
			}
		}
	}
	return false
}
