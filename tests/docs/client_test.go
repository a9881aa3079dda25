package docs

import (
	"strings"
	"testing"
)

// TestClientProgram compiles the program of http.md. It cannot run, as it names other machines.
func TestClientProgram(t *testing.T) {
	for _, b := range blocks(t, "go") {
		if strings.HasPrefix(b.name, "http.md:") && strings.HasPrefix(b.text, "package ") {
			build(t, b.text)
			return
		}
	}
	t.Error("http.md has no program")
}
