package compat

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// listedRelease is the only release from which programs may need changes. upgradingPage lists them.
const (
	listedRelease = "0.2.0"
	upgradingPage = "../../docs/upgrading.md"
)

// listedBaseline returns the named baseline of listedRelease. With -record it skips the test.
func listedBaseline(t *testing.T, file string) string {
	t.Helper()
	if *record != "" {
		t.Skip("writing baselines")
	}
	return readFile(t, filepath.Join("../../testdata", listedRelease, file))
}

// checkListed checks that the tables below a heading of upgradingPage list exactly the broken names.
func checkListed(t *testing.T, heading string, broken []string) {
	t.Helper()
	for _, problem := range listProblems(readFile(t, upgradingPage), heading, broken) {
		t.Errorf("docs/upgrading.md, %q: %s", heading, problem)
	}
}

var backquoted = regexp.MustCompile("`([^`]+)`")

// listProblems compares the tables between a heading and the next one with the broken names. Each
// text in backquotes in the first column is a name. The second column has the replacement.
func listProblems(page, heading string, broken []string) []string {
	var problems, listed []string
	found, inSection := false, false
	for _, line := range splitLines(page) {
		if strings.HasPrefix(line, "#") {
			inSection = strings.TrimLeft(line, "# ") == heading
			found = found || inSection
		}

		cells := strings.Split(strings.ReplaceAll(line, `\|`, "\x00"), "|")
		if !inSection || cells[0] != "" || len(cells) < 3 {
			continue
		}
		for _, match := range backquoted.FindAllStringSubmatch(cells[1], -1) {
			name := strings.ReplaceAll(match[1], "\x00", "|")
			listed = append(listed, name)
			if !slices.Contains(broken, name) {
				problems = append(problems, "`"+name+"` is listed, but works")
			}
			if strings.TrimSpace(cells[2]) == "" {
				problems = append(problems, "`"+name+"` has no replacement")
			}
		}
	}

	if !found {
		return []string{"the heading is missing"}
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(broken))) {
		if !slices.Contains(listed, name) {
			problems = append(problems, "`"+name+"` no longer works, but is not listed")
		}
	}
	return problems
}

func TestListProblems(t *testing.T) {
	const page = "## Names\n\n| 0.2.0 | now |\n|---|---|\n| `a`, `b` | `c` |\n\nText with `d`.\n" +
		"## More names\n\n| `e` | `f` |\n"

	testEdits(t, page, []edit{
		{"name is missing", "`a`, ", "", "`a` no longer works"},
		{"name is in the wrong column", "`a`, `b` | ", "`a` | `b` ", "`b` no longer works"},
		{"name works", "`a`, ", "`a`, `x`, ", "`x` is listed, but works"},
		{"replacement is missing", "`c`", "", "`a` has no replacement"},
		{"heading is missing", "## Names", "## Other", "heading is missing"},
		{"other section changes", "`e`", "`x`", ""},
	}, func(_ *testing.T, edited string) []string {
		return listProblems(edited, "Names", []string{"a", "b"})
	})
}
