package rules

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// wordsIn returns the words in the first group of each match of pattern in a file.
func wordsIn(t *testing.T, file, pattern string) (words []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, file))
	if err != nil {
		t.Fatal(err)
	}

	joined := strings.ReplaceAll(string(text), "\\\n", " ")
	for _, match := range regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(joined, -1) {
		words = append(words, strings.Fields(strings.NewReplacer(`"`, " ", ";", " ").Replace(match[1]))...)
	}
	return words
}

// wordsInMakefiles is wordsIn for the Makefile and the files that it includes.
func wordsInMakefiles(t *testing.T, pattern string) (words []string) {
	t.Helper()
	for _, file := range append(wordsIn(t, "Makefile", `^include (.*)`), "Makefile") {
		words = append(words, wordsIn(t, file, pattern)...)
	}
	return words
}

// TestEachModuleHasTarget: "./..." does not reach other modules, so the Makefile must name them.
func TestEachModuleHasTarget(t *testing.T) {
	tested := slices.Concat(
		[]string{"."},
		wordsIn(t, "Makefile", `^MODULES +:= (.*)`),
		wordsInMakefiles(t, `\$\(RUN\) in (\S+) \./\.\.\.`),
	)

	err := fs.WalkDir(os.DirFS(root), ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || path == ".":
			return err
		case d.IsDir() && (path == "bin" || d.Name() == "testdata" || d.Name()[0] == '.'):
			return fs.SkipDir
		case strings.HasSuffix(path, "_test.go") && !slices.Contains(tested, moduleOf(path)):
			t.Errorf("no target runs %s: add its module to MODULES in the Makefile", path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// moduleOf returns the directory of the module that has a file.
func moduleOf(file string) string {
	for dir := filepath.Dir(file); ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(root, dir, "go.mod")); err == nil || dir == "." {
			return filepath.ToSlash(dir)
		}
	}
}

// TestEachTargetIsStep: CI or the release check calls each target whose name begins with "test".
func TestEachTargetIsStep(t *testing.T) {
	steps := slices.Concat(
		wordsIn(t, ".ci/run", `^[^#\n]*\bsteps (.*)`),
		wordsIn(t, ".ci/release", `^[^#\n]*\b(?:steps|shared) (.*)`),
	)

	targets := wordsInMakefiles(t, `^(test[\w-]*):`)
	if len(targets) == 0 {
		t.Fatal("found no targets")
	}
	for _, target := range targets {
		if !slices.Contains(steps, target) {
			t.Errorf("neither .ci/run nor .ci/release has the target %s", target)
		}
	}
}
