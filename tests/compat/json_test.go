package compat

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/types"
	"reflect"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// TestJSONFields compares the fields of the structs that are encoded as JSON with those of each
// release. That covers replies, the output of commands, files, and messages between nodes.
func TestJSONFields(t *testing.T) {
	checkBaselines(t, "json.txt", jsonStructs(sourcePackages(t)), jsonBreaks)
}

// TestJSONFieldsOfListedRelease covers the fields of the HTTP API that TestHTTPReplies does not see,
// because they are rarely sent. The other structs of listedRelease describe formats that it replaced.
func TestJSONFieldsOfListedRelease(t *testing.T) {
	old := slices.DeleteFunc(splitLines(listedBaseline(t, "json.txt")), func(line string) bool {
		return !strings.HasPrefix(line, "httpapi.")
	})
	if len(old) == 0 {
		t.Fatal("json.txt has no structs of httpapi")
	}

	// Only the lists of queues, which are newer, omit places.
	current := strings.ReplaceAll(jsonStructs(sourcePackages(t)), "places:[]object?", "places:[]object")
	for _, change := range jsonBreaks(t, joinLines(old), current) {
		t.Errorf("incompatible with %s: %s", listedRelease, change)
	}
}

// jsonStructs returns a line for each struct that kith encodes. The line has the place of the
// struct and its fields, as in "httpapi.Entry key:string ttl:number?". A question mark means that
// the field can be omitted.
func jsonStructs(all []*packages.Package) string {
	var lines []string
	for _, p := range all {
		if hasElement(p.PkgPath, "statepb") { // generated, and never encoded as JSON
			continue
		}

		dir, _ := directory(p.PkgPath)
		for _, file := range p.Syntax {
			ast.PreorderStack(file, nil, func(node ast.Node, stack []ast.Node) bool {
				literal, ok := node.(*ast.StructType)
				if !ok {
					return true
				}

				s, name := p.TypesInfo.TypeOf(literal).(*types.Struct), declaredName(stack)
				if fields := jsonFields(s); len(fields) > 0 && isEncoded(p.Types, name, s) {
					lines = append(lines, dir+"."+name+" "+strings.Join(fields, " "))
				}
				return true
			})
		}
	}
	return joinLines(lines)
}

// isEncoded reports whether a struct describes a JSON format of kith, which in general means that
// it has a json tag. In the openstack library, unexported structs describe the formats of the
// cloud, and kith-openstack prints exported ones even if they have no tags.
func isEncoded(p *types.Package, name string, s *types.Struct) bool {
	if hasElement(p.Path(), "openstack") && p.Name() != "main" {
		return isPublic(p) && ast.IsExported(name) && !strings.HasSuffix(name, "Options")
	}
	return hasJSONTag(s)
}

// declaredName returns the name of the type declaration that ends the stack, or "struct" if the
// struct is anonymous.
func declaredName(stack []ast.Node) string {
	if spec, ok := stack[len(stack)-1].(*ast.TypeSpec); ok {
		return spec.Name.Name
	}
	return "struct"
}

func hasJSONTag(s *types.Struct) bool {
	for i := range s.NumFields() {
		if _, ok := reflect.StructTag(s.Tag(i)).Lookup("json"); ok {
			return true
		}
	}
	return false
}

// jsonFields returns the fields that encoding/json writes for s.
func jsonFields(s *types.Struct) []string {
	var fields []string
	for i := range s.NumFields() {
		field, tag := s.Field(i), reflect.StructTag(s.Tag(i)).Get("json")
		name, options, _ := strings.Cut(tag, ",")
		inner, isStruct := elementOf(field.Type()).Underlying().(*types.Struct)

		switch {
		case tag == "-":
		case field.Embedded() && isStruct && name == "":
			fields = append(fields, jsonFields(inner)...)
		case field.Exported():
			kind := jsonKind(field.Type())
			if strings.Contains(options, "string") {
				kind = "string"
			}
			if strings.Contains(options, "omit") {
				kind += "?"
			}
			fields = append(fields, cmp.Or(name, field.Name())+":"+kind)
		}
	}
	return fields
}

// jsonKind returns the kind of JSON value that encoding/json writes for t.
func jsonKind(t types.Type) string {
	t = elementOf(t)
	methods := types.NewMethodSet(types.NewPointer(t))
	switch {
	case methods.Lookup(nil, "MarshalText") != nil:
		return "string"
	case methods.Lookup(nil, "MarshalJSON") != nil:
		return "any"
	}

	switch t := t.Underlying().(type) {
	case *types.Struct, *types.Map:
		return "object"
	case *types.Array:
		return "[]" + jsonKind(t.Elem())
	case *types.Slice:
		if types.Identical(t.Elem(), types.Typ[types.Byte]) {
			return "base64"
		}
		return "[]" + jsonKind(t.Elem())
	case *types.Basic:
		if t.Info()&types.IsNumeric != 0 {
			return "number"
		}
		return t.Name()
	}
	return "any"
}

// jsonBreaks returns the fields of old that current lacks, has with another kind, or can now omit.
// A struct can be renamed or moved: if it is anonymous or its name is gone, any struct with all of
// its fields replaces it.
func jsonBreaks(_ *testing.T, old, current string) []string {
	var everything [][]string
	byName := make(map[string][][]string)
	for _, line := range splitLines(current) {
		words := strings.Fields(line)
		everything = append(everything, words[1:])
		byName[words[0]] = append(byName[words[0]], words[1:])
	}

	var breaks []string
	for _, line := range splitLines(old) {
		words := strings.Fields(line)
		name, fields := words[0], words[1:]
		candidates := byName[name]
		if len(candidates) == 0 || strings.HasSuffix(name, ".struct") {
			candidates = everything
		}

		missing := fields
		for _, candidate := range candidates {
			if m := missingFields(fields, candidate); len(m) < len(missing) {
				missing = m
			}
		}
		if len(missing) > 0 {
			breaks = append(breaks, fmt.Sprintf("%s lacks %s", name, strings.Join(missing, " ")))
		}
	}
	return breaks
}

func missingFields(old, current []string) []string {
	return slices.DeleteFunc(slices.Clone(old), func(field string) bool {
		return slices.Contains(current, field) || slices.Contains(current, strings.TrimSuffix(field, "?"))
	})
}

// sampleJSON has ' in place of backquotes.
const sampleJSON = `
-- server --
package server
type common struct { Node string 'json:"node"' }
type reply struct {
	common
	Key string 'json:"key"'
	Revision uint64 'json:"revision"'
	TTL int 'json:"ttl,omitzero"'
}
func output() any { return struct { URL string 'json:"url"' }{} }
-- openstack --
package openstack
type Server struct { Flavor string }
`

func TestJSONFieldsFindsBreaks(t *testing.T) {
	structs := func(t *testing.T, archive string) string {
		return jsonStructs(samplePackages(t, strings.ReplaceAll(archive, "'", "`")))
	}
	old := structs(t, sampleJSON)

	testEdits(t, sampleJSON, []edit{
		{"remove a field", `Key string 'json:"key"'`, "", "server.reply lacks key:string"},
		{"rename a field", `"revision"`, `"rev"`, "lacks revision:number"},
		{"hide a field", `"key"`, `"-"`, "lacks key:string"},
		{"change the kind", "Revision uint64", "Revision string", "lacks revision:number"},
		{"omit a field", `"key"`, `"key,omitempty"`, "lacks key:string"},
		{"remove an embedded struct", "\tcommon\n", "", "server.reply lacks node:string"},
		{"rename a field of an anonymous struct", `"url"`, `"address"`, "lacks url:string"},
		{"add a tag", "Flavor string", `Flavor string 'json:"flavor"'`, "lacks Flavor:string"},

		{"add a field", "\tcommon\n", "\tcommon\n\tLevel int\n", ""},
		{"rename a Go field", "Key string", "Name string", ""},
		{"rename a struct", "type reply", "type Reply", ""},
		{"stop omitting a field", ",omitzero", "", ""},
	}, func(t *testing.T, edited string) []string { return jsonBreaks(t, old, structs(t, edited)) })
}
