package rules

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/need"
)

// TestChangelogNamesCommits: "make tags" skips a release without a commit.
func TestChangelogNamesCommits(t *testing.T) {
	need.Baseline(t, filepath.Join(root, "testdata", "0.2.0", "go.mod"))
	named := wordsIn(t, "CHANGELOG.md", `^## (\S+)\n\nThis release is commit [0-9a-f]{7}`)
	baselines, _ := fs.Glob(os.DirFS(root), "testdata/[0-9]*")
	if len(baselines) == 0 {
		t.Fatal("found no releases")
	}

	for _, dir := range baselines {
		if release := path.Base(dir); !slices.Contains(named, release) {
			t.Errorf(`the section %s of CHANGELOG.md does not begin with "This release is commit"`, release)
		}
	}
}

// TestProseRepeatsItsTests: after a change of a page, the release check repeats each test that reads it.
func TestProseRepeatsItsTests(t *testing.T) {
	inTarget := wordsInMakefiles(t, `^test-manual:.*((?:\n\t.*)+)`)
	exempt := []string{"bench/growth", "tests/release"} // they only write pages

	err := fs.WalkDir(os.DirFS(root), ".", func(file string, _ fs.DirEntry, err error) error {
		dir := path.Dir(file)
		switch {
		case file == "bin":
			return fs.SkipDir
		case err != nil || !strings.HasSuffix(file, "_test.go"):
			return err
		case slices.Contains(exempt, dir) || slices.Contains(inTarget, "./"+strings.TrimPrefix(dir, "bench/")):
			return nil
		}

		for _, page := range wordsIn(t, file, `"[./]*(\w[\w./-]*\.md)"`) {
			if !slices.Contains(wordsIn(t, ".ci/record", `\[(?:test-)?`+path.Base(dir)+`\]=(.*)`), page) {
				t.Errorf("%s reads %s: add the test to test-manual, or the page to .ci/record", file, page)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
