//go:build unix

package compat

import (
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var previousTests = flag.String("previous.tests", "", "the `commit` whose tests TestPrevious runs")

// differencesFile lists the tests of the latest release that fail with the source, the figures of
// programs that are worse than at a release, and the reasons.
const differencesFile = "testdata/differences.txt"

// nodeTests and its subdirectories have most tests of package kith. Only their short tests run: the long
// ones are mainly random faults, which the source has, too.
const nodeTests = "tests/cluster"

func inNodeTests(dir string) bool { return strings.HasPrefix(dir+"/", nodeTests+"/") }

// TestPrevious runs a release's own tests of the public packages of the root module with the source,
// except those that the source has, too. Exactly the tests in differencesFile must fail, or no longer
// compile.
//
// A test is left out if the source has it with the same code, the same helper functions in the
// package's test files, and the same setup, such as TestMain. Comments do not count, nor does a
// move within tests/cluster. If a file in a package's testdata was changed or removed, all its
// tests run. With -v, the log names the tests that run, and counts the others.
func TestPrevious(t *testing.T) {
	if *previousTests == "" {
		t.Skip(`no release to take tests from; use "make test-previous"`)
	}
	listed, err := parseDifferences(readFile(t, differencesFile))
	if err != nil {
		t.Fatalf("%s: %v", differencesFile, err)
	}

	release, root := checkOut(t, *previousTests), t.TempDir()
	runIn(t, *source, "sh", "-c",
		`git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -x -C "$1"`, "sh", root)
	// "make tools" puts programs there.
	if err := os.Symlink(filepath.Join(absolute(t, *source), "bin"), filepath.Join(root, "bin")); err != nil {
		t.Fatal(err)
	}

	selections := selectTests(t, release, root, listed)
	dirs := slices.Sorted(maps.Keys(selections))
	for _, dir := range dirs {
		replaceTests(t, filepath.Join(root, dir), filepath.Join(release, dir))
	}
	for dir := range listed {
		if !slices.Contains(dirs, dir) && !strings.HasPrefix(dir, programsAt) {
			t.Errorf("%s lists %s, which has no such tests in the release", differencesFile, dir)
		}
	}

	for _, dir := range dirs {
		t.Run(dir, func(t *testing.T) {
			t.Parallel()
			s := selections[dir]
			t.Logf("%d tests are the same in the source, %d run: %s", len(s.same), len(s.run), s.run)
			if len(s.run) == 0 {
				return
			}

			var flags []string
			if inNodeTests(dir) {
				t.Log("the long tests among them are skipped")
				flags = []string{"-test.short"}
			}
			for _, problem := range checkPackage(t, filepath.Join(root, dir), listed[dir], s.same, flags...) {
				t.Error(problem)
			}
		})
	}
}

// parseDifferences returns the listed tests by directory. The text has paragraphs, each of which is
// a reason in lines that begin with "#", and then lines of a directory and the name of a test.
func parseDifferences(text string) (map[string][]string, error) {
	listed := map[string][]string{}
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		explained := false
		for _, line := range splitLines(paragraph) {
			switch fields := strings.Fields(line); {
			case strings.HasPrefix(line, "#"):
				explained = true
			case len(fields) != 2:
				return nil, fmt.Errorf("%q is not a directory and a test", line)
			case !explained:
				return nil, fmt.Errorf("%q has no reason", line)
			default:
				listed[fields[0]] = append(listed[fields[0]], fields[1])
			}
		}
	}
	return listed, nil
}

// testedPackages returns the directories with the tests of the root module's public packages.
func testedPackages(t *testing.T, root string) []string {
	t.Helper()
	var dirs []string
	err := fs.WalkDir(os.DirFS(root), ".", func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}

		_, err = os.Stat(filepath.Join(root, dir, "go.mod"))
		if dir != "." && err == nil || hasElement(dir, "testdata") {
			return fs.SkipDir
		}

		// Package zmq needs cgo.
		public := !hasElement(dir, "cmd", "examples", "internal", "tests", "zmq")
		if (public || inNodeTests(dir)) && len(testFiles(filepath.Join(root, dir))) > 0 {
			dirs = append(dirs, dir)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return dirs
}

func testFiles(dir string) []string {
	paths, _ := filepath.Glob(filepath.Join(dir, "*_test.go"))
	return paths
}

// replaceTests replaces the tests and test data of a package by those in the directory from.
func replaceTests(t *testing.T, dir, from string) {
	t.Helper()
	for _, path := range append(testFiles(dir), filepath.Join(dir, "testdata")) {
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
	}

	if err := os.MkdirAll(dir, 0o755); err != nil { // the source may have moved the tests
		t.Fatal(err)
	}
	data, _ := filepath.Glob(filepath.Join(from, "testdata"))
	runIn(t, from, "cp", slices.Concat([]string{"-R"}, testFiles(from), data, []string{dir})...)
}

var failedTest = regexp.MustCompile(`(?m)^ *--- FAIL: (\S+)`)

// checkPackage runs the tests in dir, except those in same. It returns the failures that are not
// listed, and the listed tests that do not fail. One with a "?" after its name may pass or fail.
func checkPackage(t *testing.T, dir string, listed, same []string, flags ...string) (problems []string) {
	t.Helper()
	binary, removed := compileTests(t, dir)
	run := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), binary, slices.Concat(flags, args)...)
		cmd.Dir = dir
		output, err := cmd.CombinedOutput()
		return string(output), err
	}

	for _, name := range slices.Sorted(maps.Keys(removed)) {
		if !slices.Contains(listed, name) {
			problems = append(problems, fmt.Sprintf("%s is not listed, and does not compile: %s", name, removed[name]))
		}
	}

	var skip []string
	for _, name := range same {
		skip = append(skip, "^"+name+"$")
	}

	// Each listed test has a process of its own, because it may panic or hang.
	for _, name := range listed {
		name, mayPass := strings.CutSuffix(name, "?")
		if removed[name] != "" {
			continue
		}

		pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$"
		skip = append(skip, pattern)
		switch output, err := run("-test.v", "-test.timeout=5m", "-test.run="+pattern); {
		case !strings.Contains(output, "=== RUN   "+name+"\n"):
			problems = append(problems, name+" is listed, but does not exist")
		case err == nil && !mayPass:
			problems = append(problems, name+" is listed, but does not fail")
		}
	}

	if output, err := run("-test.timeout=30m", "-test.skip="+strings.Join(skip, "|")); err != nil {
		var failed []string
		for _, match := range failedTest.FindAllStringSubmatch(output, -1) {
			failed = append(failed, match[1])
		}
		problems = append(problems, fmt.Sprintf("tests fail that are not listed: %s (%v)\n%s", failed, err, output))
	}
	return problems
}

func TestParseDifferences(t *testing.T) {
	const text = "# A header.\n\n# A reason\n# in two lines.\nkv TestGet\nlock TestHold/late\n"
	testEdits(t, text, []edit{
		{"another test", "kv TestGet\n", "kv TestGet\nkv TestSet\n", ""},
		{"reason is missing", "lock Test", "\nlock Test", "has no reason"},
		{"directory is missing", "kv ", "", "not a directory and a test"},
	}, func(_ *testing.T, edited string) []string {
		if _, err := parseDifferences(edited); err != nil {
			return []string{err.Error()}
		}
		return nil
	})
}
