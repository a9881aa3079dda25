package rules

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// promiseTable has each promise on a line, followed by its tests on lines that begin with a tab.
const promiseTable = "testdata/guarantees.txt"

// TestPromisesHaveTests: the manual and promiseTable have the same promises, each with tests
// that exist. A promise is the bold text with which a paragraph begins.
func TestPromisesHaveTests(t *testing.T) {
	const bold = `(?m)^\*\*([^*]+?)\.?\*\*`
	promises := slices.Concat(
		submatches(t, "../../docs/guarantees.md", bold),
		submatches(t, "../../docs/design/promises.md", bold),
	)
	tests := testsByPromise(t)

	for _, promise := range promises {
		if len(tests[promise]) == 0 {
			t.Errorf("%s has no test for %q", promiseTable, promise)
		}
	}
	declared := make(map[string][]string) // by directory
	for promise, names := range tests {
		if !slices.Contains(promises, promise) {
			t.Errorf("neither docs/guarantees.md nor docs/design/promises.md promises %q", promise)
		}
		for _, name := range names {
			dir, test, _ := strings.Cut(name, " ")
			if declared[dir] == nil {
				declared[dir] = submatches(t, filepath.Join(root, dir, "*_test.go"), `\nfunc (\w+)\(`)
			}
			if !slices.Contains(declared[dir], test) {
				t.Errorf("%s names %s, which does not exist in %s", promiseTable, test, dir)
			}
		}
	}
}

// testsByPromise reads promiseTable.
func testsByPromise(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile(promiseTable)
	if err != nil {
		t.Fatal(err)
	}

	tests := make(map[string][]string)
	var promise string
	for line := range strings.SplitSeq(string(text), "\n") {
		if name, ok := strings.CutPrefix(line, "\t"); ok {
			tests[promise] = append(tests[promise], name)
		} else if line != "" && !strings.HasPrefix(line, "#") {
			promise = line
			if _, ok := tests[promise]; ok {
				t.Errorf("%s has %q twice", promiseTable, promise)
			}
			tests[promise] = nil
		}
	}
	return tests
}

// TestMutationsHaveTests: internal/mutation names a test that catches each deliberate bug.
func TestMutationsHaveTests(t *testing.T) {
	declared := submatches(t, "../mutation/*.go", `(\w+) +Kind = "`)
	caught := slices.Compact(submatches(t, "../mutation/caught_test.go", `(?m)^\t\{(?:bug: )?(\w+),`))

	if len(declared) == 0 || !slices.Equal(caught, declared) {
		t.Errorf("internal/mutation declares\n%v\nand has tests for\n%v", declared, caught)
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
