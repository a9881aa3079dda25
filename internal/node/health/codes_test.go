package health_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	manual      = "../../../docs/reference/findings.md"
	tableHeader = "| code | level | also fails | meaning |\n|---|---|---|---|\n"
)

// declaration matches a kind with its comment.
var declaration = regexp.MustCompile(`// (.*)\n.* = kind\{"([a-z-]+)", (\w+), \w+, (.*)\}`)

// TestCodes checks that each code is unique, and has a script and its row in the manual, and that
// the alerts use no others. -rewrite writes the table.
func TestCodes(t *testing.T) {
	t.Parallel() // after TestScripts, which may rewrite the scripts

	source, scripts := read(t, "*.go"), read(t, "testdata/*")
	rows := make(map[string]string)
	for _, m := range declaration.FindAllStringSubmatch(source, -1) {
		meaning, code, level := m[1], m[2], m[3]
		if !strings.Contains(scripts, "\n"+level+" "+code+"(") {
			t.Errorf("no script shows %s", code)
		}

		if level == "notice" && m[4] != "0" {
			t.Errorf("the notice %s has effects", code)
		}

		fails := strings.NewReplacer("unhealthy", "status", "unready", "`/readyz`", " | impairs", "", " |", ",", "0", "").Replace(m[4])
		rows[code] = fmt.Sprintf("| `%s` | %s | %s | %s |\n", code, level, fails, meaning)
	}
	if n := strings.Count(source, "kind{\""); n != len(rows) {
		t.Errorf("there are %d kinds, and %d different codes with a comment", n, len(rows))
	}

	for _, m := range regexp.MustCompile(`code(?:=~?"|: )([a-z|-]+)`).FindAllStringSubmatch(read(t, "../../../docs/monitoring/alerts.yaml"), -1) {
		for code := range strings.SplitSeq(m[1], "|") {
			if rows[code] == "" {
				t.Errorf("an alert uses the unknown code %s", code)
			} else if strings.Contains(rows[code], "| notice |") {
				t.Errorf("an alert uses the notice %s", code)
			}
		}
	}

	intro, got, _ := strings.Cut(read(t, manual), tableHeader)
	want := strings.Join(slices.Sorted(maps.Values(rows)), "")
	if flag.Lookup("rewrite").Value.String() == "true" {
		if err := os.WriteFile(manual, []byte(intro+tableHeader+want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if got != want {
		t.Error("docs/reference/findings.md is out of date: run this test with -rewrite")
	}
}

// read returns the content of all files that match.
func read(t *testing.T, pattern string) (all string) {
	t.Helper()
	paths, _ := filepath.Glob(pattern)
	if len(paths) == 0 {
		t.Fatal("there is no file", pattern)
	}

	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all += string(text)
	}
	return all
}
