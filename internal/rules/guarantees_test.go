package rules

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestGuaranteesNameTests: every test that docs/guarantees.md names exists.
func TestGuaranteesNameTests(t *testing.T) {
	text, err := os.ReadFile("../../docs/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	named := regexp.MustCompile("`([a-z0-9/]+)\\s+((?:Test|Fuzz)\\w+)`").FindAllStringSubmatch(string(text), -1)
	if len(named) < 50 {
		t.Fatalf("docs/guarantees.md names only %d tests", len(named))
	}
	for _, m := range named {
		if m[2] == "TestName" { // a placeholder in the introduction
			continue
		}
		dir := filepath.Join("../..", m[1])
		if m[1] == "kith" {
			dir = "../.."
		}
		if !declares(t, dir, "func "+m[2]+"(") {
			t.Errorf("docs/guarantees.md names %s, which does not exist in %s", m[2], m[1])
		}
	}
}

// TestGuaranteesListMutations: docs/guarantees.md lists each deliberate bug, and no others.
func TestGuaranteesListMutations(t *testing.T) {
	declared := submatches(t, "../mutation/*.go", `Kind = "(.+)"`)
	listed := submatches(t, "../../docs/guarantees.md", "(?m)^\\| `([a-z-]+)`: ")

	if len(declared) == 0 || !slices.Equal(listed, declared) {
		t.Errorf("docs/guarantees.md lists\n%v\ninternal/mutation has\n%v", listed, declared)
	}
}

// submatches returns the first group of each match of pattern in the files that match glob, sorted.
func submatches(t *testing.T, glob, pattern string) (found []string) {
	t.Helper()
	paths, err := filepath.Glob(glob)
	if err != nil {
		t.Fatal(err)
	}

	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
			found = append(found, string(m[1]))
		}
	}
	slices.Sort(found)
	return found
}

func declares(t *testing.T, dir, declaration string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(text), declaration) {
			return true
		}
	}
	return false
}
