package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// constant lists functions whose results are never modified, so that package-level variables may
// hold them.
var constant = []string{"errors.New", "fmt.Errorf", "regexp.MustCompile", "strings.NewReplacer", "time.Date", "json.JoinOptions"}

// testHooks lists variables that only tests change.
var testHooks = []string{
	"peers/dump.go: renameFile", "peers/dump.go: fsync",
	"internal/mutation/on.go: active",       // in builds with deliberate bugs only
	"ratelimit/unknown_proxy.go: proxyMark", // random, and never changed
	"httpapi/openapi.go: openAPI",           // embedded
	"internal/base/lossless/plan.go: plans", // a cache of facts about types
}

// mutableGlobals returns the package-level variables of file that can hold state: all but error
// sentinels, non-empty tables, regular expressions and the like.
func mutableGlobals(file *ast.File) (found []string) {
	for _, decl := range file.Decls {
		d, ok := decl.(*ast.GenDecl)
		if !ok || d.Tok != token.VAR {
			continue
		}
		for _, spec := range d.Specs {
			s := spec.(*ast.ValueSpec)
			if selector(s.Type) == "embed.FS" { // read-only
				continue
			}
			for i, name := range s.Names {
				if name.Name != "_" && (len(s.Values) != len(s.Names) || !isConstant(s.Values[i])) {
					found = append(found, name.Name)
				}
			}
		}
	}
	return found
}

func isConstant(value ast.Expr) bool {
	switch v := value.(type) {
	case *ast.CompositeLit:
		return len(v.Elts) > 0 // an empty one is filled later
	case *ast.Ident: // a second name of an error sentinel
		return strings.HasPrefix(v.Name, "Err")
	case *ast.SelectorExpr: // an error sentinel of another package
		return strings.HasPrefix(v.Sel.Name, "Err")
	case *ast.CallExpr:
		return slices.Contains(constant, selector(v.Fun))
	}
	return false
}

// selector returns "pkg.Name" if e is such an expression, otherwise "".
func selector(e ast.Expr) string {
	if s, ok := e.(*ast.SelectorExpr); ok {
		if pkg, ok := s.X.(*ast.Ident); ok {
			return pkg.Name + "." + s.Sel.Name
		}
	}
	return ""
}

// processWide lists functions and variables that a whole process shares.
var processWide = []string{
	"slog.SetDefault", "slog.Default", "slog.With", "slog.SetLogLoggerLevel",
	"slog.Debug", "slog.Info", "slog.Warn", "slog.Error", "slog.Log", "slog.LogAttrs",
	"slog.DebugContext", "slog.InfoContext", "slog.WarnContext", "slog.ErrorContext",
	"http.Handle", "http.HandleFunc", "http.DefaultServeMux",
}

func processWideUses(file *ast.File) (found []string) {
	ast.Inspect(file, func(n ast.Node) bool {
		if e, ok := n.(ast.Expr); ok && slices.Contains(processWide, selector(e)) {
			found = append(found, selector(e))
		}
		return true
	})
	return found
}

// foreignTypes returns the types of other modules that the exported declarations of file use.
func foreignTypes(file *ast.File) (found []string) {
	foreign := map[string]bool{} // by the name in this file
	for _, spec := range file.Imports {
		path, _ := strconv.Unquote(spec.Path.Value)
		domain, _, _ := strings.Cut(path, "/")
		if !strings.Contains(domain, ".") || path == module || strings.HasPrefix(path, module+"/") {
			continue // the standard library or this module
		}
		name := path[strings.LastIndexByte(path, '/')+1:]
		if spec.Name != nil {
			name = spec.Name.Name
		}
		foreign[name] = true
	}
	inspect := func(root ast.Node) {
		ast.Inspect(root, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.Field: // of a struct, an interface, parameters, results
				_, inStruct := root.(*ast.StructType)
				if inStruct && len(n.Names) > 0 && !slices.ContainsFunc(n.Names, (*ast.Ident).IsExported) {
					return false
				}
			case *ast.SelectorExpr:
				if pkg, _, _ := strings.Cut(selector(n), "."); foreign[pkg] {
					found = append(found, selector(n))
				}
			}
			return true
		})
	}
	for _, decl := range file.Decls {
		switch d := decl.(type) {
		case *ast.FuncDecl:
			if d.Name.IsExported() && exportedReceiver(d) {
				inspect(d.Type)
			}
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				switch s := spec.(type) {
				case *ast.TypeSpec:
					if s.Name.IsExported() {
						inspect(s.Type)
					}
				case *ast.ValueSpec:
					if s.Type != nil && slices.ContainsFunc(s.Names, (*ast.Ident).IsExported) {
						inspect(s.Type)
					}
				}
			}
		}
	}
	return found
}

// TestNoGlobalState: nodes in one process share no variables, default logger or default mux, and
// no exported declaration uses a type of a dependency.
func TestNoGlobalState(t *testing.T) {
	libraryFiles(t, func(path string, _ *token.FileSet, file *ast.File) {
		if strings.HasPrefix(path, "cmd/") || strings.HasPrefix(path, "examples/") || path == "internal/testutil/leak/leak.go" {
			return
		}
		for _, name := range mutableGlobals(file) {
			if !slices.Contains(testHooks, path+": "+name) {
				t.Errorf("%s: the package-level variable %s can hold state", path, name)
			}
		}
		for _, name := range processWideUses(file) {
			if (path == "config_check.go" || path == "replica/run.go" || path == "client/shard_journal.go") && name == "slog.Default" {
				continue // documented for a nil Config.Logger, and for the journals of clients
			}
			if path == "replica/default_mux.go" {
				continue // hides a page that a dependency has put on the default mux
			}
			t.Errorf("%s: %s is shared by the whole process", path, name)
		}
		if strings.HasPrefix(path, "internal/") || strings.HasPrefix(path, "metrics/") || path == "httpapi/gatherer.go" { // types of Prometheus
			return
		}
		for _, name := range foreignTypes(file) {
			t.Errorf("%s: an exported declaration uses %s, a type of a dependency", path, name)
		}
	})
}

// TestChecksFindViolations runs the checks on a file with violations of each.
func TestChecksFindViolations(t *testing.T) {
	const source = `package p
import (
	"errors"
	"log/slog"
	"net/http"
	"github.com/hashicorp/serf/serf"
	ml "github.com/hashicorp/memberlist"
)
var ErrFine = errors.New("fine")
var table, _ = map[string]int{"a": 1}, 2
var counter int
var cache = map[string]int{}
var ready = make(chan int)
type Open struct { Serf *serf.Config; hidden *ml.Config }
type Embeds struct { ml.Config }
type Faces interface { Conf() serf.Config }
type hidden struct { Serf *serf.Serf }
func Start(c func(*ml.Memberlist)) { slog.Info("x"); http.HandleFunc("/", nil); var s *serf.Serf; _ = s }
func (hidden) Method() *serf.Serf { slog.SetDefault(nil); return nil }
`
	file, err := parser.ParseFile(token.NewFileSet(), "p.go", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	for what, pair := range map[string][2]string{
		"globals":       {strings.Join(mutableGlobals(file), " "), "counter cache ready"},
		"process-wide":  {strings.Join(processWideUses(file), " "), "slog.Info http.HandleFunc slog.SetDefault"},
		"foreign types": {strings.Join(foreignTypes(file), " "), "serf.Config ml.Config serf.Config ml.Memberlist"},
	} {
		if pair[0] != pair[1] {
			t.Errorf("%s: found %q, want %q", what, pair[0], pair[1])
		}
	}
}
