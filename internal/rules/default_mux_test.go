package rules

import (
	"slices"
	"strings"
	"testing"
)

// TestLibraryAddsNoPage: only package metrics, which exists for Prometheus's client, links a package
// that registers pages on http.DefaultServeMux.
func TestLibraryAddsNoPage(t *testing.T) {
	for _, line := range goList(t, "-f", `{{.ImportPath}} {{join .Deps " "}}`, module+"/...") {
		linked := strings.Fields(line)
		name, _ := directory(linked[0])
		if name == "metrics" || within(name, "tests") {
			continue
		}

		for _, page := range []string{"expvar", "net/http/pprof", "golang.org/x/net/trace"} {
			if slices.Contains(linked, page) {
				t.Errorf("%s links %s", name, page)
			}
		}
	}
}
