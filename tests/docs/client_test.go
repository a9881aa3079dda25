package docs

import (
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

// TestClientProgram compiles the program of http.md. It cannot run, as it names other machines.
func TestClientProgram(t *testing.T) {
	long.Test(t)
	build(t, firstBlock(t, "docs/reference/http.md", "go", "package "))
}
