package docs

import (
	"strings"
	"testing"
)

// TestWebServicesPage checks that the module examples/webapp tests the Go code of the page. This
// module cannot compile it.
func TestWebServicesPage(t *testing.T) {
	const file = "examples/webapp/guide_code_test.go"
	tested := readFile(t, root+"/"+file)

	for _, b := range pageBlocks(t, "docs/web-services.md") {
		if b.language == "go" && !strings.Contains(tested, b.text) {
			t.Errorf("%s: %s lacks this code", b.name, file)
		}
	}
}
