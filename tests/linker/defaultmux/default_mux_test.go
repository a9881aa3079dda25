// Package defaultmux checks that importing kith adds no page to http.DefaultServeMux. The test
// binary has the imports of the README's program, so the package must have no other tests.
package defaultmux

import (
	"net/http"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	_ "github.com/kith-go/kith"
	_ "github.com/kith-go/kith/group"
	_ "github.com/kith-go/kith/replica"
	_ "github.com/kith-go/kith/transport"
)

func TestReadmeProgramHasNoPage(t *testing.T) {
	readme, err := os.ReadFile("../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, program, _ := strings.Cut(string(readme), "package main")
	imports, _, _ := strings.Cut(program, ")")
	found := regexp.MustCompile(`"[^"]*[.][^"]*"|"expvar"|"net/http/pprof"`).FindAllString(imports, -1)
	got := strings.ReplaceAll(strings.Join(found, " "), "github.com/kith-go/", "")
	if got != `"kith" "kith/group" "kith/replica" "kith/transport"` {
		t.Errorf("the README's program imports %s, unlike this test", got)
	}

	// A mux does not list its patterns. But the default mux begins as the zero value.
	if !reflect.ValueOf(http.DefaultServeMux).Elem().IsZero() {
		t.Errorf("the default mux has patterns: %+v", http.DefaultServeMux)
	}
}
