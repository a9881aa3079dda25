package compat

import (
	"fmt"
	"go/constant"
	"go/format"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// declarations returns the API of the public packages as the source of one Go package, in which
// kv.Store is called Kv_Store. It includes the internal types that the API exposes, under
// unexported names.
//
// apidiff compares one package at a time, and types of other packages only by name. In a single
// package it also compares the fields behind an alias of an internal type, notices when a type no
// longer implements an interface of another package, and accepts a type that moves and leaves an
// alias behind.
func declarations(t *testing.T, all []*packages.Package) string {
	t.Helper()
	w := &apiWriter{
		packages: make(map[string]*types.Package),
		imports:  make(map[string]bool),
		declared: make(map[string]string),
	}
	for _, p := range all {
		w.packages[p.PkgPath] = p.Types
	}

	for _, p := range all {
		for _, name := range p.Types.Scope().Names() {
			if isPublic(p.Types) && token.IsExported(name) {
				w.declare(p.Types.Scope().Lookup(name))
			}
		}
	}

	var text strings.Builder
	text.WriteString("package api\n\nimport (\n")
	for _, spec := range slices.Sorted(maps.Keys(w.imports)) {
		text.WriteString(spec + "\n")
	}
	text.WriteString(")\n")
	for _, name := range slices.Sorted(maps.Keys(w.declared)) {
		text.WriteString("\n" + w.declared[name] + "\n")
	}

	formatted, err := format.Source([]byte(text.String()))
	if err != nil {
		t.Fatal(err)
	}
	return string(formatted)
}

// opaque lists the internal packages, by name, whose types appear in the API only so that packages
// of kith can pass them to each other, such as the result of Node.Sys.
var opaque = []string{"disk", "queue", "remote", "secret"}

// isOpaque reports whether the contents of a type can change. Errors do reach users.
func isOpaque(object *types.TypeName) bool {
	return !isPublic(object.Pkg()) && slices.Contains(opaque, object.Pkg().Name()) && !strings.HasSuffix(object.Name(), "Error")
}

// apiWriter collects declarations, and those of the types that they refer to.
type apiWriter struct {
	packages map[string]*types.Package // of kith, by import path
	imports  map[string]bool           // import specs of other packages
	declared map[string]string         // source text by flat name
}

func isPublic(p *types.Package) bool { return p.Name() != "main" && !hasElement(p.Path(), "internal") }

// flatName returns the name of an object in the single package. It is exported if users can name
// the object.
func flatName(object types.Object) string {
	dir, _ := directory(object.Pkg().Path())
	name := strings.ReplaceAll(dir, "/", "_") + "_" + object.Name()
	if isPublic(object.Pkg()) && object.Exported() {
		return strings.ToUpper(name[:1]) + name[1:]
	}
	return name
}

// declare adds the declaration of a package-level object, once, and returns its flat name.
func (w *apiWriter) declare(object types.Object) string {
	name := flatName(object)
	if _, ok := w.declared[name]; ok {
		return name
	}
	w.declared[name] = "" // types can refer to themselves

	var text string
	switch object := object.(type) {
	case *types.Const:
		text = w.constant(name, object)
	case *types.Var:
		text = "var " + name + " " + w.typ(object.Type())
	case *types.Func:
		text = "func " + name + w.signature(object)
		if object.Signature().TypeParams().Len() > 0 {
			text += " {}" // the type checker requires a body
		}
	case *types.TypeName:
		text = w.typeDeclaration(name, object)
	}
	w.declared[name] = text
	return name
}

func (w *apiWriter) constant(name string, c *types.Const) string {
	value := c.Val().ExactString()
	if c.Val().Kind() == constant.Float {
		value = fmt.Sprintf("%s.0 / %s", constant.Num(c.Val()), constant.Denom(c.Val()))
	}
	if name == "Kith_Version" {
		value = `"differs between releases"`
	}

	if basic, ok := c.Type().(*types.Basic); ok && basic.Info()&types.IsUntyped != 0 {
		return "const " + name + " = " + value
	}
	return "const " + name + " " + w.typ(c.Type()) + " = " + value
}

func (w *apiWriter) typeDeclaration(name string, object *types.TypeName) string {
	if alias, ok := object.Type().(*types.Alias); ok {
		return "type " + name + w.typeParameters(alias.TypeParams()) + " = " + w.typ(alias.Rhs())
	}
	if isOpaque(object) {
		return "type " + name + " interface{}"
	}

	named := object.Type().(*types.Named)
	head := "type " + name + w.typeParameters(named.TypeParams()) + " "
	switch underlying := named.Underlying().(type) {
	case *types.Interface:
		return head + w.interfaceType(underlying)
	case *types.Struct:
		return head + w.structType(name, named, underlying) + w.methods(name, named)
	default:
		return head + w.typ(underlying) + w.methods(name, named)
	}
}

func (w *apiWriter) interfaceType(iface *types.Interface) string {
	if !iface.IsMethodSet() {
		return w.typ(iface)
	}

	text := "interface {\n"
	for method := range iface.Methods() {
		text += w.method(method) + "\n"
	}
	return text + "}"
}

// structType returns a struct with the exported fields of s. An embedded field would take the flat
// name of its type, so it becomes an ordinary field, and a second type has the promoted fields.
func (w *apiWriter) structType(name string, named *types.Named, s *types.Struct) string {
	var direct, promoted string
	for _, fieldName := range fieldNames(s, make(map[*types.Struct]bool)) {
		object, path, _ := types.LookupFieldOrMethod(named, true, nil, fieldName)
		field, ok := object.(*types.Var)
		switch {
		case !ok: // ambiguous, or hidden by a method
		case len(path) == 1:
			direct += fieldName + " " + w.typ(field.Type()) + "\n"
		default:
			promoted += fieldName + " " + w.typ(field.Type()) + "\n"
		}
	}

	if !types.Comparable(s) {
		direct += "_ [0]func() // not comparable\n"
	}
	if promoted == "" {
		return "struct {\n" + direct + "}"
	}

	embedded := "promoted_" + name
	return "struct {\n" + direct + embedded + typeArguments(named.TypeParams()) + "\n}\n\n" +
		"type " + embedded + w.typeParameters(named.TypeParams()) + " struct {\n" + promoted + "}"
}

// fieldNames returns the names of the exported fields of s and of the structs that it embeds.
func fieldNames(s *types.Struct, seen map[*types.Struct]bool) []string {
	seen[s] = true
	var names []string
	for field := range s.Fields() {
		if field.Exported() {
			names = append(names, field.Name())
		}
		if inner, ok := elementOf(field.Type()).Underlying().(*types.Struct); ok && field.Embedded() && !seen[inner] {
			names = append(names, fieldNames(inner, seen)...)
		}
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// elementOf returns the type that t points to, or t if it is not a pointer.
func elementOf(t types.Type) types.Type {
	if pointer, ok := t.Underlying().(*types.Pointer); ok {
		return pointer.Elem()
	}
	return t
}

// methods returns the exported methods of a type, including promoted ones, and the unexported ones
// with which it implements an exported interface.
func (w *apiWriter) methods(name string, named *types.Named) string {
	ofValue := types.NewMethodSet(named)
	var text string
	for selection := range types.NewMethodSet(types.NewPointer(named)).Methods() {
		method := selection.Obj().(*types.Func)
		if !method.Exported() && !sealsInterface(method) {
			continue
		}

		receiver := name + typeArguments(named.TypeParams())
		if ofValue.Lookup(method.Pkg(), method.Name()) == nil {
			receiver = "*" + receiver
		}
		text += "\nfunc (" + receiver + ") " + w.method(method)
	}
	return text
}

// sealsInterface reports whether an exported interface of its package has the unexported method.
func sealsInterface(method *types.Func) bool {
	scope := method.Pkg().Scope()
	return slices.ContainsFunc(scope.Names(), func(name string) bool {
		object := scope.Lookup(name)
		found, _, _ := types.LookupFieldOrMethod(object.Type(), false, method.Pkg(), method.Name())
		return object.Exported() && types.IsInterface(object.Type()) && found != nil
	})
}

// method returns the name of a method and, if it is exported, its signature.
func (w *apiWriter) method(method *types.Func) string {
	if !method.Exported() {
		return method.Name() + "()"
	}
	return method.Name() + w.signature(method)
}

func (w *apiWriter) signature(f *types.Func) string {
	return strings.TrimPrefix(w.typ(f.Type()), "func")
}

func (w *apiWriter) typeParameters(list *types.TypeParamList) string {
	var parameters []string
	for p := range list.TypeParams() {
		parameters = append(parameters, p.Obj().Name()+" "+w.typ(p.Constraint()))
	}
	return bracket(parameters)
}

func typeArguments(list *types.TypeParamList) string {
	var arguments []string
	for p := range list.TypeParams() {
		arguments = append(arguments, p.Obj().Name())
	}
	return bracket(arguments)
}

func bracket(items []string) string {
	if len(items) == 0 {
		return ""
	}
	return "[" + strings.Join(items, ", ") + "]"
}

// reference matches a type of kith, as the qualifier in typ writes it.
var reference = regexp.MustCompile(`«([^»]+)»\.(\w+)`)

// typ returns the source text of a type, and declares or imports what it refers to.
func (w *apiWriter) typ(t types.Type) string {
	text := types.TypeString(t, func(p *types.Package) string {
		if _, ours := directory(p.Path()); ours {
			return "«" + p.Path() + "»"
		}
		w.imports[fmt.Sprintf("%q", p.Path())] = true
		return p.Name()
	})

	return reference.ReplaceAllStringFunc(text, func(match string) string {
		parts := reference.FindStringSubmatch(match)
		return w.declare(w.packages[parts[1]].Scope().Lookup(parts[2]))
	})
}
