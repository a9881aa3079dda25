package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
)

// A source has the imports between the packages of all modules, whatever their build tags. The key
// is a package's directory.
type source map[string]*sourcePackage

type sourcePackage struct {
	imports     []string // directories
	testImports []string // also of the programs in its testdata
	callsGo     bool     // its tests run the go command, and so may build any package
}

// readSource parses the Go files of a repository.
func readSource(repository fs.FS) (source, error) {
	s := make(source)
	return s, fs.WalkDir(repository, ".", func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (file == "bin" || file == "dist" || file != "." && d.Name()[0] == '.'):
			return fs.SkipDir
		case path.Ext(file) != ".go":
			return nil
		}

		text, err := fs.ReadFile(repository, file)
		if err != nil {
			return err
		}
		code, err := parser.ParseFile(token.NewFileSet(), file, text, parser.ImportsOnly)
		if err == nil {
			s.add(file, code.Imports, strings.Contains(string(text), `"go",`))
		}
		return err
	})
}

func (s source) add(file string, imports []*ast.ImportSpec, callsGo bool) {
	dir, forTests := ownerOf(file)
	if s[dir] == nil {
		s[dir] = new(sourcePackage)
	}
	p := s[dir]
	p.callsGo = p.callsGo || forTests && callsGo

	for _, spec := range imports {
		imported, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
		switch dir := (test{pkg: imported}).dir(); {
		case !strings.HasPrefix(imported, rootModule):
		case forTests:
			p.testImports = append(p.testImports, dir)
		default:
			p.imports = append(p.imports, dir)
		}
	}
}

// ownerOf returns the directory to which a file belongs, and whether only its tests use the file.
func ownerOf(file string) (dir string, forTests bool) {
	if dir, _, found := strings.Cut("./"+file, "/testdata/"); found {
		return path.Clean(dir), true
	}
	return path.Dir(file), strings.HasSuffix(file, "_test.go")
}

// affected returns the sorted directories of the packages whose program or tests can behave
// differently after a change of these files. It errs towards too many.
func (s source) affected(changed []string) []string {
	code, tests := make(map[string]bool), make(map[string]bool)
	for _, file := range changed {
		dir, forTests := ownerOf(file)
		for s[dir] == nil && dir != "." { // an embedded file, or a package that was deleted
			dir = path.Dir(dir)
		}

		switch name := path.Base(file); {
		case name == "go.mod", name == "go.sum", dir == "." && (path.Ext(file) != ".go" || path.Dir(file) != "."):
			return slices.Sorted(maps.Keys(s)) // any test may depend on it, such as a script or the stored data of a release
		case forTests:
			tests[dir] = true
		default:
			code[dir] = true
		}
	}

	importsChanged := func(imports []string) bool {
		return slices.ContainsFunc(imports, func(dir string) bool { return code[dir] })
	}
	for known := 0; known != len(code); {
		known = len(code)
		for dir, p := range s {
			if importsChanged(p.imports) {
				code[dir] = true
			}
		}
	}

	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(dir string) bool {
		return !code[dir] && !tests[dir] && !importsChanged(s[dir].testImports) && !(s[dir].callsGo && len(code) > 0)
	})
}
