package docs

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestIntegrationsPage checks that the Go code of the page is part of a test of the module that it
// needs. This module cannot compile it.
func TestIntegrationsPage(t *testing.T) {
	var sources []string
	for _, pattern := range []string{"contrib/*/*_test.go", "tests/gocron/*_test.go"} {
		files, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			sources = append(sources, withoutLayout(readFile(t, file)))
		}
	}

	for _, b := range pageBlocks(t, "docs/integrations.md") {
		tested := slices.ContainsFunc(sources, func(source string) bool {
			return strings.Contains(source, withoutLayout(b.text))
		})
		if b.language == "go" && !tested {
			t.Errorf("%s: no test in contrib or tests/gocron has this code", b.name)
		}
	}
}

func withoutLayout(code string) string { return strings.Join(strings.Fields(code), " ") }
