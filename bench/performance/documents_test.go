package main

import (
	"os"
	"testing"
)

func TestFill(t *testing.T) {
	const begin, end = "<!-- begin a b -->\n", "<!-- end a b -->\n"
	for text, want := range map[string]string{
		"x\n" + begin + "old\n" + end + "y\n": "x\n" + begin + "\nnew\n\n" + end + "y\n",
		begin + end:                           begin + "\nnew\n\n" + end,
		"no markers\n":                        "no markers\n",

		// These are errors.
		begin + "old\n":                      "",
		begin + "<!-- begin c -->\n" + end:   "",
		begin + end + begin + end:            "",
		"<!-- begin c -->\n<!-- end c -->\n": "",
	} {
		got, err := fill(text, map[string]string{"a b": "new\n"})
		if got != want || (err != nil) != (want == "") {
			t.Errorf("fill(%q) = %q, %v; want %q", text, got, err, want)
		}
	}
}

// TestDocumentsMatchResults: the generated sections have not been edited.
func TestDocumentsMatchResults(t *testing.T) {
	texts, err := generate("../..")
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range texts {
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("%s differs from bench/results (%v); run: make performance ARGS=-render", path, err)
		}
	}
}
