// Typecheck reports the errors for which the modules in the given directories would not compile for
// another system, without cgo. It generates no code, and so takes a tenth of the compiler's time.
//
//	typecheck GOOS[/GOARCH] DIR...
package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/tools/go/packages"
)

// ignored is the package that the root module excludes from "./...".
const ignored = "./transport/zmq"

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: typecheck GOOS[/GOARCH] DIR...")
		os.Exit(2)
	}

	for _, dir := range os.Args[2:] {
		if err := check(os.Args[1], dir); err != nil {
			fmt.Fprintf(os.Stderr, "typecheck %s for %s: %v\n", dir, os.Args[1], err)
			os.Exit(1)
		}
	}
}

func check(system, dir string) error {
	goos, goarch, _ := strings.Cut(system, "/")
	patterns := []string{"./..."}
	_, err := os.Stat(filepath.Join(dir, ignored))
	isRoot := err == nil
	if isRoot {
		patterns = append(patterns, ignored)
	}

	loaded, err := packages.Load(&packages.Config{
		Mode:  packages.LoadAllSyntax, // from source: export data would need the compiler
		Dir:   dir,
		Tests: goos == "linux" || isRoot, // "make test" runs those of the root module on each system
		Env:   append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0"),
	}, patterns...)
	if err != nil {
		return err
	}

	if n := packages.PrintErrors(loaded); n > 0 {
		return fmt.Errorf("%d errors", n)
	}
	return nil
}
