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
	upgradingPage = "../../docs/reference/older-upgrades.md"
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
		t.Errorf("docs/reference/older-upgrades.md, %q: %s", heading, problem)
	}
}

var backquoted = regexp.MustCompile("`([^`]+)`")

// row is a row of a table. Each text in backquotes in the first column is a name.
type row struct {
	names       []string
	replacement string // the second column
}

// tableRows returns the rows of the tables between a heading and the next one, and whether the page
// has the heading.
func tableRows(page, heading string) (rows []row, found bool) {
	inSection := false
	for _, line := range splitLines(page) {
		if strings.HasPrefix(line, "#") {
			inSection = strings.TrimLeft(line, "# ") == heading
			found = found || inSection
		}

		cells := strings.Split(strings.ReplaceAll(line, `\|`, "\x00"), "|")
		if !inSection || cells[0] != "" || len(cells) < 3 {
			continue
		}

		r := row{replacement: strings.TrimSpace(cells[2])}
		for _, match := range backquoted.FindAllStringSubmatch(cells[1], -1) {
			r.names = append(r.names, strings.ReplaceAll(match[1], "\x00", "|"))
		}
		rows = append(rows, r)
	}
	return rows, found
}

// listedNames returns the names in the tables below a heading.
func listedNames(page, heading string) (names []string) {
	rows, _ := tableRows(page, heading)
	for _, r := range rows {
		names = append(names, r.names...)
	}
	return names
}

// listProblems compares the tables below a heading with the broken names.
func listProblems(page, heading string, broken []string) (problems []string) {
	rows, found := tableRows(page, heading)
	if !found {
		return []string{"the heading is missing"}
	}

	for _, r := range rows {
		for _, name := range r.names {
			if !slices.Contains(broken, name) {
				problems = append(problems, "`"+name+"` is listed, but works")
			}
			if r.replacement == "" {
				problems = append(problems, "`"+name+"` has no replacement")
			}
		}
	}

	listed := listedNames(page, heading)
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
