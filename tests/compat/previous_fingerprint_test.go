//go:build unix

package compat

import (
	"crypto/sha256"
	"fmt"
	"go/ast"
	"go/build"
	"go/doc"
	"go/parser"
	"go/scanner"
	"go/token"
	"go/types"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	testName     = regexp.MustCompile(`(Test|Example|Fuzz)\w*`)
	parentPath   = regexp.MustCompile("\\.\\./|[\"`/]\\.\\.[\"`]")
	majorVersion = regexp.MustCompile(`/v\d+$`)

	// harmlessCall matches the usual initializers that affect only the users of their variable.
	harmlessCall = regexp.MustCompile(`^(errors\.New|flag\.(Bool|Duration|Float64|Int|Int64|String|Uint|Uint64)|regexp\.MustCompile)$`)
)

// A fingerprint identifies the code of a test, and all code in test files that can affect it.
type fingerprint struct {
	sum       [sha256.Size]byte
	namesData bool // a string in that code contains "testdata"
}

// fingerprints returns the fingerprints of the tests, examples and fuzz tests in a directory of a
// checkout, by name. It reads the files that compileTests builds.
func fingerprints(t *testing.T, root, dir string) map[string]fingerprint {
	t.Helper()
	target := build.Default
	target.CgoEnabled = false

	code := testCode{named: map[string][]*fragment{}, methods: map[string][]*fragment{}}
	for _, name := range testFiles(filepath.Join(root, dir)) {
		built, err := target.MatchFile(filepath.Split(name))
		if err != nil {
			t.Fatal(err)
		}
		if built {
			code.addFile(parseTestFile(t, name, dir))
		}
	}

	// A method comes with its type. A method of one of the product's types can affect any test.
	for _, receiver := range slices.Sorted(maps.Keys(code.methods)) {
		if code.named[receiver] == nil {
			code.setup = append(code.setup, code.methods[receiver]...)
		} else {
			code.named[receiver] = append(code.named[receiver], code.methods[receiver]...)
		}
	}

	all := map[string]fingerprint{}
	for _, name := range code.tests {
		all[name] = code.fingerprint(name)
	}
	return all
}

// A fragment is a declaration, or a directive, in a form that does not depend on its file.
type fragment struct {
	text      string
	uses      []string // the names that it may refer to
	namesData bool
}

// testCode is the content of a directory's test files. The internal and the external tests share one
// set of names, which can only make more tests differ.
type testCode struct {
	tests   []string
	named   map[string][]*fragment
	methods map[string][]*fragment // by receiver
	setup   []*fragment            // affects all tests; in the order of the files
}

func (c *testCode) fingerprint(test string) (f fingerprint) {
	reached := map[*fragment]bool{}
	var texts []string
	var reach func([]*fragment)
	reach = func(fragments []*fragment) {
		for _, next := range fragments {
			if reached[next] {
				continue
			}
			reached[next] = true
			texts = append(texts, next.text)
			f.namesData = f.namesData || next.namesData
			for _, name := range next.uses {
				reach(c.named[name])
			}
		}
	}
	reach(c.named[test])
	reach(c.setup)

	slices.Sort(texts)
	for _, next := range c.setup {
		texts = append(texts, next.text) // again, because their order matters
	}
	f.sum = sha256.Sum256([]byte(test + "\x00" + strings.Join(texts, "\x00")))
	return f
}

func (c *testCode) addFile(file testFile) {
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if strings.HasPrefix(comment.Text, "//go:") && !strings.HasPrefix(comment.Text, "//go:build") {
				c.setup = append(c.setup, &fragment{text: file.dir + comment.Text})
			}
		}
	}
	for _, spec := range file.Imports {
		if importName(spec) == "_" {
			c.setup = append(c.setup, &fragment{text: spec.Path.Value})
		}
	}

	for _, declaration := range file.Decls {
		switch d := declaration.(type) {
		case *ast.FuncDecl:
			c.addFunction(file, d)
		case *ast.GenDecl:
			c.addGroup(file, d)
		}
	}
}

func (c *testCode) addFunction(file testFile, function *ast.FuncDecl) {
	f, name := file.fragment(function), function.Name.Name
	switch {
	case function.Recv != nil:
		receiver := firstName(function.Recv.List[0].Type)
		c.methods[receiver] = append(c.methods[receiver], f)
	case name == "init" || name == "TestMain":
		c.setup = append(c.setup, f)
	default:
		f.text += file.outputs[name]
		c.named[name] = append(c.named[name], f)
		if testFunction.MatchString(name) {
			c.tests = append(c.tests, name)
		}
	}
}

func (c *testCode) addGroup(file testFile, group *ast.GenDecl) {
	for _, spec := range group.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			c.named[spec.Name.Name] = append(c.named[spec.Name.Name], file.fragment(spec))
		case *ast.ValueSpec:
			f := file.fragment(spec)
			if group.Tok == token.CONST {
				f = file.fragment(group) // a value can depend on its position
			} else if hasEffects(spec) {
				c.setup = append(c.setup, f)
			}

			for _, name := range spec.Names {
				if name.Name != "_" {
					c.named[name.Name] = append(c.named[name.Name], f)
				}
			}
		}
	}
}

// firstName returns the first identifier in an expression.
func firstName(expression ast.Expr) string {
	for node := range ast.Preorder(expression) {
		if name, ok := node.(*ast.Ident); ok {
			return name.Name
		}
	}
	return ""
}

type testFile struct {
	*ast.File
	dir        string // in the checkout
	text       string
	qualifiers map[string]bool   // the names that precede a dot
	outputs    map[string]string // by example
}

func parseTestFile(t *testing.T, name, dir string) testFile {
	t.Helper()
	file := testFile{dir: dir, text: readFile(t, name), qualifiers: map[string]bool{}, outputs: map[string]string{}}
	var err error
	if file.File, err = parser.ParseFile(token.NewFileSet(), name, file.text, parser.ParseComments); err != nil {
		t.Fatal(err)
	}

	for node := range ast.Preorder(file.File) {
		if selector, ok := node.(*ast.SelectorExpr); ok {
			file.qualifiers[firstName(selector.X)] = true
		}
	}
	for _, example := range doc.Examples(file.File) {
		file.outputs["Example"+example.Name] = fmt.Sprintln(example.Unordered, example.EmptyOutput, example.Output)
	}
	return file
}

// fragment returns the tokens of a node, with the meaning of its imported names.
func (file testFile) fragment(node ast.Node) *fragment {
	source := file.text[node.Pos()-file.FileStart : node.End()-file.FileStart]
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, 0)

	// Internal tests and relative paths mean something else in another directory.
	movable := strings.HasSuffix(file.Name.Name, "_test")
	f := &fragment{uses: file.globalNames(node)}
	var words []string
	for {
		_, kind, word := s.Scan()
		if kind == token.EOF {
			break
		}

		switch {
		case !kind.IsLiteral():
			word = kind.String()
		case kind == token.STRING:
			f.uses = append(f.uses, testName.FindAllString(word, -1)...) // may run in a child process
			f.namesData = f.namesData || strings.Contains(word, "testdata")
			movable = movable && !parentPath.MatchString(word)
		}
		words = append(words, word)
	}

	// An import whose name does not occur in the file may have any name.
	for _, spec := range file.Imports {
		if name := importName(spec); name != "_" && (slices.Contains(f.uses, name) || !file.qualifiers[name]) {
			words = append(words, name+"="+spec.Path.Value)
		}
	}
	if !movable {
		words = append(words, file.dir, file.Name.Name)
	}
	f.text = strings.Join(words, " ")
	return f
}

// globalNames returns the names in a node, except those that are certainly local, fields or methods.
func (file testFile) globalNames(node ast.Node) (names []string) {
	members := map[*ast.Ident]bool{}
	for node := range ast.Preorder(node) {
		switch node := node.(type) {
		case *ast.SelectorExpr:
			members[node.Sel] = !node.Sel.IsExported() // an internal test file may export the others
		case *ast.Ident:
			local := node.Obj != nil && node.Obj != file.Scope.Lookup(node.Name)
			if !local && !members[node] {
				names = append(names, node.Name)
			}
		}
	}
	return names
}

// hasEffects reports whether the initialization of variables calls anything but harmless functions.
func hasEffects(spec *ast.ValueSpec) (found bool) {
	ast.Inspect(spec, func(node ast.Node) bool {
		if call, ok := node.(*ast.CallExpr); ok {
			found = found || !harmlessCall.MatchString(types.ExprString(call.Fun))
		}
		_, runsLater := node.(*ast.FuncLit)
		return !runsLater
	})
	return found
}

// importName returns the name of an import. Without an explicit name, it is a guess.
func importName(spec *ast.ImportSpec) string {
	if spec.Name != nil {
		return spec.Name.Name
	}
	imported, _ := strconv.Unquote(spec.Path.Value)
	return path.Base(majorVersion.ReplaceAllString(imported, ""))
}
