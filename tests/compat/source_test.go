package compat

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/tools/go/packages"
	"golang.org/x/tools/txtar"
)

const module = "github.com/kith-go/kith"

// publicModules are the directories of the modules that users import. contrib is a workspace of
// several, which load faster together.
var publicModules = []string{".", "provider", "openstack", "contrib"}

// hasLibzmq reports whether transport/zmq can be compiled on this machine.
var hasLibzmq = sync.OnceValue(func() bool {
	return exec.Command("pkg-config", "--exists", "libzmq").Run() == nil
})

// sourcePackages returns the packages of the public modules, without examples and tests.
func sourcePackages(t *testing.T) []*packages.Package {
	t.Helper()
	all, err := loadSource()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

var loadSource = sync.OnceValues(func() ([]*packages.Package, error) {
	var all []*packages.Package
	for _, dir := range publicModules {
		if _, err := os.Stat(filepath.Join(*source, dir)); errors.Is(err, fs.ErrNotExist) && *record != "" {
			continue // an early release
		}

		// From source: export data would take a further build.
		config := &packages.Config{Dir: filepath.Join(*source, dir), Mode: packages.LoadAllSyntax}
		patterns := []string{"./..."}
		if dir == "contrib" {
			patterns = []string{"work"}
		}
		if dir == "." && hasLibzmq() {
			config.Env = append(os.Environ(), "CGO_ENABLED=1")
			patterns = append(patterns, "./transport/zmq") // go.mod excludes it from "./..."
		}

		loaded, err := packages.Load(config, patterns...)
		if err != nil {
			return nil, err
		}

		for _, p := range loaded {
			switch {
			case hasElement(p.PkgPath, "examples", "tests", "enginetest", "cloudtest"):
			case hasElement(p.PkgPath, "zmq") && !hasLibzmq():
			case len(p.Errors) > 0:
				return nil, fmt.Errorf("load %s: %w", p.PkgPath, p.Errors[0])
			default:
				all = append(all, p)
			}
		}
	}

	if *record != "" && !hasLibzmq() {
		return nil, errors.New("a baseline needs libzmq: run make tools")
	}
	return all, nil
})

// hasElement reports whether an import path has one of the elements.
func hasElement(path string, elements ...string) bool {
	return slices.ContainsFunc(strings.Split(path, "/"), func(e string) bool { return slices.Contains(elements, e) })
}

// directory returns the directory of a package in the repository, "kith" for the root. ok is false
// for packages of other projects.
func directory(path string) (dir string, ok bool) {
	if path == module {
		return "kith", true
	}
	return strings.CutPrefix(path, module+"/")
}

// importerFunc implements types.Importer.
type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// samplePackages compiles a txtar archive with one file for each package, named after its
// directory. A package can import those before it.
func samplePackages(t *testing.T, archive string) []*packages.Package {
	t.Helper()
	var all []*packages.Package
	for _, f := range txtar.Parse([]byte(archive)).Files {
		p := &packages.Package{
			PkgPath:   module + "/" + f.Name,
			TypesInfo: &types.Info{Types: make(map[ast.Expr]types.TypeAndValue)},
		}
		p.Types, p.Syntax = compile(t, p.PkgPath, string(f.Data), all, p.TypesInfo)
		all = append(all, p)
	}
	return all
}

// compile type-checks a package of one file. It can import the known packages and their imports.
func compile(t *testing.T, path, text string, known []*packages.Package, info *types.Info) (*types.Package, []*ast.File) {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, text, 0)
	if err != nil {
		t.Fatal(err)
	}

	find := func(path string) (*types.Package, error) {
		for _, p := range known {
			for _, candidate := range append([]*types.Package{p.Types}, p.Types.Imports()...) {
				if candidate.Path() == path && candidate.Complete() {
					return candidate, nil
				}
			}
		}
		return nil, errors.New("kith no longer imports this package")
	}
	config := types.Config{Importer: importerFunc(find), IgnoreFuncBodies: info == nil}
	p, err := config.Check(path, fset, []*ast.File{file}, info)
	if err != nil {
		t.Fatal(err)
	}
	return p, []*ast.File{file}
}
