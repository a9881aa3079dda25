package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

const root = "../.."

// libraryFiles parses all Go files of the module except tests and generated code.
func libraryFiles(t *testing.T, visit func(path string, fset *token.FileSet, file *ast.File)) {
	t.Helper()
	allFiles(t, func(path string, fset *token.FileSet, file *ast.File) {
		if !strings.HasSuffix(path, "_test.go") {
			visit(path, fset, file)
		}
	})
}

// allFiles parses all Go files of the module except generated code.
func allFiles(t *testing.T, visit func(path string, fset *token.FileSet, file *ast.File)) {
	t.Helper()
	fset := token.NewFileSet()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			name := d.Name()
			if _, err := os.Stat(filepath.Join(path, "go.mod")); err == nil && path != root || name == "testdata" || strings.HasPrefix(name, ".") && path != root {
				return fs.SkipDir // another module, or not part of the source
			}
			return nil
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, ".pb.go") {
			return nil
		}
		file, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, path)
		visit(filepath.ToSlash(rel), fset, file)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestDocComments: packages and all exported names have doc comments.
func TestDocComments(t *testing.T) {
	long.Test(t)
	documented := map[string]bool{}
	libraryFiles(t, func(path string, fset *token.FileSet, file *ast.File) {
		dir := filepath.Dir(path)
		documented[dir] = documented[dir] || file.Doc != nil
		for _, decl := range file.Decls {
			switch d := decl.(type) {
			case *ast.FuncDecl:
				if d.Name.IsExported() && exportedReceiver(d) && d.Doc == nil && file.Name.Name != "main" {
					t.Errorf("%s: %s has no doc comment", fset.Position(d.Pos()), d.Name.Name)
				}
			case *ast.GenDecl:
				checkSpecs(t, fset, file, d)
			}
		}
	})
	for dir, ok := range documented {
		if !ok {
			t.Errorf("package %s has no package comment", dir)
		}
	}
}

// exportedReceiver reports whether d is a function or a method of an exported type.
func exportedReceiver(d *ast.FuncDecl) bool {
	if d.Recv == nil {
		return true
	}
	typ := d.Recv.List[0].Type
	if star, ok := typ.(*ast.StarExpr); ok {
		typ = star.X
	}
	if index, ok := typ.(*ast.IndexExpr); ok {
		typ = index.X
	}
	name, ok := typ.(*ast.Ident)
	return ok && name.IsExported()
}

func checkSpecs(t *testing.T, fset *token.FileSet, file *ast.File, d *ast.GenDecl) {
	if file.Name.Name == "main" {
		return
	}
	for _, spec := range d.Specs {
		switch s := spec.(type) {
		case *ast.TypeSpec:
			if s.Name.IsExported() && d.Doc == nil && s.Doc == nil {
				t.Errorf("%s: type %s has no doc comment", fset.Position(s.Pos()), s.Name.Name)
			}
		case *ast.ValueSpec:
			for _, name := range s.Names {
				if name.IsExported() && d.Doc == nil && s.Doc == nil && s.Comment == nil {
					t.Errorf("%s: %s has no doc comment", fset.Position(s.Pos()), name.Name)
				}
			}
		}
	}
}

// environment lists the files that may read environment variables.
var environment = map[string]bool{
	"peers/path.go":                        true, // $PEERS_PATH
	"peers/sync.go":                        true, // $PEERS_SYNC_URL, $PEERS_SYNC_APIKEY, $PEERS_SYNC_TOKEN
	"internal/node/setup/locate/survey.go": true, // $PEERS_PATH, $PEERS_SYNC_TOKEN, $KITH_KEY_FILE, $KITH_STANDALONE, and the parents of state directories

	"internal/raft/statedir/parent.go": true, // $STATE_DIRECTORY, $XDG_STATE_HOME

	"internal/node/messaging/clients.go": true, // $KITH_MESSAGE_CLIENTS

	"internal/node/systemd/service.go": true, // $NOTIFY_SOCKET

	"internal/mutation/on.go": true, // $KITH_MUTATION, in builds with deliberate bugs only
}

// TestNoEnvironmentOrExit: the library reads only documented environment variables, prints nothing
// and never ends the process.
func TestNoEnvironmentOrExit(t *testing.T) {
	long.Test(t)
	libraryFiles(t, func(path string, fset *token.FileSet, file *ast.File) {
		if strings.HasPrefix(path, supervise+"/") {
			return
		}
		if strings.HasPrefix(path, "cmd/") || strings.HasPrefix(path, "examples/") || strings.HasPrefix(path, "tests/") || strings.HasPrefix(path, "internal/testutil/") {
			return
		}
		ast.Inspect(file, func(n ast.Node) bool {
			call, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			pkg, ok := call.X.(*ast.Ident)
			if !ok {
				return true
			}
			switch pkg.Name + "." + call.Sel.Name {
			case "os.Getenv", "os.LookupEnv", "os.Environ":
				if !environment[path] {
					t.Errorf("%s: reads the environment", fset.Position(call.Pos()))
				}
			case "os.Exit", "log.Fatal", "log.Fatalf", "log.Println", "log.Printf", "fmt.Println", "fmt.Printf":
				t.Errorf("%s: %s.%s in the library", fset.Position(call.Pos()), pkg.Name, call.Sel.Name)
			}
			return true
		})
	})
}
