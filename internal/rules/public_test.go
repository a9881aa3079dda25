package rules

import (
	"go/ast"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

// mayExposeInternals lists the exported names that exist so that packages of kith can call each
// other. Applications do not use them.
var mayExposeInternals = []string{
	"kv.NewStore",
	"lock.NewLock",
	"group.NewGroup",
	"shard.NewManager",
	"shard.Parts",
	"shard.Manager.ClientSet",
	"shard.Owned.JournalHost",
	"shard.Shard.JournalHost",
	"client.Shard.JournalHost",
	"shard.Journals.JournalAdmin",
	"shard.Set.JournalAdmin",
	"kith.Node.Sys",
	"kith.Node.Duties",
	"httpapi.Node.Sys",
	"httpapi.Node.Duties",
	"metrics.Node.Sys",
	"metrics.Node.Duties",
	"cron.Node.Duties",
	"jobs.Node.Sys",
	"jobs.Node.Duties",

	// Package kithtest builds virtual nodes with these.
	"kith.NewSimulation",
	"memdisk.Disk.Mount",
}

// TestPublicTypes checks that users can read about everything that they can reach: no exported name
// leads to a type of an internal package, and every field has a comment.
func TestPublicTypes(t *testing.T) {
	long.Test(t)
	w := &apiWalker{t: t, documented: documentedFields(t), seen: make(map[*types.Named]bool)}

	for _, p := range publicPackages(t) {
		for _, name := range p.Scope().Names() {
			if token.IsExported(name) {
				w.walk(p.Name()+"."+name, p.Scope().Lookup(name).Type())
			}
		}
	}

	if len(w.seen) < 100 {
		t.Errorf("found only %d types", len(w.seen))
	}
}

// TestClientLinksNoNode checks that a program that uses only package client stays small.
func TestClientLinksNoNode(t *testing.T) {
	for _, dependency := range goList(t, "-deps", module+"/client") {
		for _, banned := range []string{"go.etcd.io/raft", "github.com/hashicorp/", "github.com/prometheus/"} {
			if strings.HasPrefix(dependency, banned) {
				t.Errorf("package client links %s", dependency)
			}
		}
	}
}

// goList returns the lines that go list prints.
func goList(t *testing.T, args ...string) []string {
	t.Helper()
	cmd := exec.Command("go", append([]string{"list"}, args...)...)
	cmd.Stderr = t.Output()

	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

// publicPackages returns the types of the packages that applications can import.
func publicPackages(t *testing.T) []*types.Package {
	t.Helper()
	var paths []string
	for _, p := range goList(t, "-f", `{{if ne .Name "main"}}{{.ImportPath}}{{end}}`, module+"/...") {
		if dir, _ := directory(p); !isInternal(p) && !strings.HasPrefix(dir, "tests/") {
			paths = append(paths, p)
		}
	}

	if exec.Command("pkg-config", "--exists", "libzmq").Run() == nil {
		paths = append(paths, module+"/transport/zmq")
	}

	exports := make(map[string]string)
	args := append([]string{"-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)
	for _, line := range goList(t, args...) {
		importPath, file, _ := strings.Cut(line, " ")
		exports[importPath] = file
	}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(importPath string) (io.ReadCloser, error) {
		return os.Open(exports[importPath])
	})

	var all []*types.Package
	for _, importPath := range paths {
		p, err := compiled.Import(importPath)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	return all
}

func isInternal(importPath string) bool { return strings.Contains(importPath+"/", "/internal/") }

// documentedFields returns the documented fields of all struct types, as in "kv.Entry.Key", with
// the directory of the package. A field is documented if it has a comment, or if the comment of its
// type or of another field names it.
func documentedFields(t *testing.T) map[string]bool {
	documented := make(map[string]bool)
	word := regexp.MustCompile(`\w+`)

	libraryFiles(t, func(name string, _ *token.FileSet, file *ast.File) {
		ast.PreorderStack(file, nil, func(node ast.Node, stack []ast.Node) bool {
			spec, ok := node.(*ast.TypeSpec)
			if !ok {
				return true
			}

			comments := spec.Doc.Text() + stack[len(stack)-1].(*ast.GenDecl).Doc.Text()
			ast.Inspect(spec.Type, func(node ast.Node) bool {
				if field, ok := node.(*ast.Field); ok && (field.Doc != nil || field.Comment != nil) {
					comments += field.Doc.Text() + field.Comment.Text()
					for _, ident := range field.Names {
						comments += ident.Name + "\n"
					}
				}
				return true
			})

			for _, w := range word.FindAllString(comments, -1) {
				documented[path.Dir(name)+"."+spec.Name.Name+"."+w] = true
			}
			return false
		})
	})
	return documented
}

// apiWalker visits the types that exported names lead to.
type apiWalker struct {
	t          *testing.T
	documented map[string]bool
	seen       map[*types.Named]bool
}

// walk visits the type of the exported name from.
func (w *apiWalker) walk(from string, typ types.Type) {
	if slices.Contains(mayExposeInternals, from) {
		return
	}

	switch typ := typ.(type) {
	case *types.Alias:
		w.checkPublic(from, typ.Obj())
		w.walk(from, typ.Rhs())
	case *types.Named:
		for argument := range typ.TypeArgs().Types() {
			w.walk(from, argument)
		}
		if w.checkPublic(from, typ.Obj()) {
			w.walkNamed(typ.Origin())
		}
	case *types.Map:
		w.walk(from, typ.Key())
		w.walk(from, typ.Elem())
	case interface{ Elem() types.Type }:
		w.walk(from, typ.Elem())
	case *types.Signature:
		for _, list := range []*types.Tuple{typ.Params(), typ.Results()} {
			for v := range list.Variables() {
				w.walk(from, v.Type())
			}
		}
	case *types.Interface:
		for method := range typ.Methods() {
			if method.Exported() {
				w.walk(from+"."+method.Name(), method.Type())
			}
		}
	case *types.Struct:
		for field := range typ.Fields() {
			if field.Exported() || field.Embedded() {
				w.walk(from+"."+field.Name(), field.Type())
			}
		}
	}
}

// checkPublic reports whether a type belongs to a public package of this module. A type of an
// internal package fails the test.
func (w *apiWalker) checkPublic(from string, name *types.TypeName) bool {
	if name.Pkg() == nil {
		return false
	}

	dir, ours := directory(name.Pkg().Path())
	if ours && isInternal(name.Pkg().Path()) {
		w.t.Errorf("%s exposes %s.%s", from, dir, name.Name())
		return false
	}
	return ours
}

// walkNamed visits the fields and methods of a type, once.
func (w *apiWalker) walkNamed(typ *types.Named) {
	if w.seen[typ] {
		return
	}
	w.seen[typ] = true

	object := typ.Obj()
	name := object.Pkg().Name() + "." + object.Name()
	w.walk(name, typ.Underlying())
	for method := range typ.Methods() {
		if method.Exported() {
			w.walk(name+"."+method.Name(), method.Type())
		}
	}

	s, ok := typ.Underlying().(*types.Struct)
	if !ok {
		return
	}
	dir, _ := directory(object.Pkg().Path())
	for field := range s.Fields() {
		// The type of an embedded field documents it.
		if field.Exported() && !field.Embedded() && !w.documented[dir+"."+object.Name()+"."+field.Name()] {
			w.t.Errorf("%s.%s is not documented", name, field.Name())
		}
	}
}
