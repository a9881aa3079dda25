package compat

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var (
	source = flag.String("source", "../..", "the `directory` with the source of kith")
	record = flag.String("record", "", "write the baselines to this `directory` instead of checking them")
)

// releases runs a subtest for the directory of each release.
func releases(t *testing.T, test func(t *testing.T, dir string)) {
	t.Helper()
	dirs, err := filepath.Glob("../../testdata/[0-9]*.[0-9]*.[0-9]*")
	if err != nil || len(dirs) == 0 {
		t.Fatalf("no release in testdata: %v", err)
	}

	for _, dir := range dirs {
		t.Run(filepath.Base(dir), func(t *testing.T) { test(t, dir) })
	}
}

// checkBaselines reports the changes that breaks finds between the named file of each release and
// the current text. With -record it writes the file instead. It leaves listedRelease to the tests
// that call checkListed.
func checkBaselines(t *testing.T, file, current string, breaks func(t *testing.T, old, current string) []string) {
	t.Helper()
	if *record != "" {
		writeFile(t, filepath.Join(*record, file), current)
		return
	}

	releases(t, func(t *testing.T, dir string) {
		if filepath.Base(dir) == listedRelease {
			t.Skip("compared with docs/reference/older-upgrades.md")
		}

		old := readFile(t, filepath.Join(dir, file))
		if old == "" {
			t.Fatalf("%s is empty", file)
		}
		for _, change := range breaks(t, old, current) {
			t.Errorf("incompatible with %s of %s: %s", file, filepath.Base(dir), change)
		}
	})
}

// missingLines returns the lines of old that current lacks.
func missingLines(_ *testing.T, old, current string) []string {
	have := splitLines(current)
	return slices.DeleteFunc(splitLines(old), func(line string) bool { return slices.Contains(have, line) })
}

// joinLines returns the text with each of the lines once, sorted.
func joinLines(lines []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(lines))), "\n") + "\n"
}

func splitLines(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

// edit is a change of a text, with the break that it must cause.
type edit struct {
	name     string
	from, to string // all occurrences of from become to
	want     string // part of a reported break; empty if the change is compatible
}

// testEdits applies each edit to text and checks what breaks reports about the result.
func testEdits(t *testing.T, text string, edits []edit, breaks func(t *testing.T, edited string) []string) {
	t.Helper()
	for _, e := range edits {
		t.Run(e.name, func(t *testing.T) {
			if !strings.Contains(text, e.from) {
				t.Fatalf("the text lacks %q", e.from)
			}

			got := strings.Join(breaks(t, strings.ReplaceAll(text, e.from, e.to)), "\n")
			if (got == "") != (e.want == "") || !strings.Contains(got, e.want) {
				t.Errorf("reported %q, want %q", got, e.want)
			}
		})
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

// The go command leaves a folder with a go.mod out of the module's zip.
func TestBaselinesAreNotDownloaded(t *testing.T) {
	releases(t, func(t *testing.T, dir string) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err != nil {
			t.Error(err)
		}
	})
}
