// Package linker checks what kith does to the size of a program. The test binary is that program,
// so the package must have no other tests.
package linker

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/metrics"
)

type probe struct{}

func (probe) String() string      { return "text of a used method" }
func (probe) NeverCalled() string { return "text of an unused method" }

// One reachable lookup of methods by reflection, such as that of text/template, makes the linker keep
// the exported methods of all types of a program.
func TestUnusedMethodsAreDropped(t *testing.T) {
	reachable := []any{probe{}, kith.Start, httpapi.Start, client.New, metrics.Handler}
	fmt.Fprint(io.Discard, reachable...)

	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	// The capitals keep the search from finding its own argument.
	has := func(text string) bool { return bytes.Contains(program, []byte(strings.ToLower(text))) }
	if !has("TEXT OF A USED METHOD") {
		t.Fatal("the search misses a method that is in use")
	}
	if has("TEXT OF AN UNUSED METHOD") {
		t.Error(`the linker keeps unused methods; look for "ReflectMethod" in the output of -ldflags=-dumpdep`)
	}
}
