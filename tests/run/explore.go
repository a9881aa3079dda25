package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/testcode"
)

// costlyPerJob is how many costly tests share one call of go test. More would save some linking, and
// overrun the time further.
const costlyPerJob = 3

// prose are git's pathspecs for the files that no costly test and no seed reads.
var prose = []string{":!*.md", ":!docs/*.svg", ":!docs/*.png", ":!bench/results"}

// affectedBy returns the directories of the packages that a change of these files can affect.
func affectedBy(changed []string) ([]string, error) {
	s, err := readSource(os.DirFS("."))
	if err != nil {
		return nil, err
	}
	return s.affected(changed), nil
}

// changedSince returns the files of the checkout that differ from a commit, or that git does not know.
func changedSince(commit string) ([]string, error) {
	git := func(args ...string) (string, error) {
		return process.Try(exec.Command("git", slices.Concat(args, []string{"-z", "--", "."}, prose)...))
	}
	edited, editedErr := git("diff", "--name-only", "--no-renames", commit)
	added, addedErr := git("ls-files", "--others", "--exclude-standard")
	return strings.FieldsFunc(edited+added, func(r rune) bool { return r == 0 }), errors.Join(editedErr, addedErr)
}

// explore runs what CI leaves out, for the packages that the changes since a commit can affect. The
// costly tests get up to half of the time, and new seeds of the suites get the rest. Tests that have
// begun in time run to their end.
func (r runner) explore(commit string, suites []string) error {
	began := time.Now()
	changed, err := changedSince(commit)
	if err != nil {
		return err
	}
	dirs, err := affectedBy(changed)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.report.out, "%d files have changed since %s, which can affect %d packages\n", len(changed), commit, len(dirs))
	if len(dirs) == 0 {
		return nil
	}

	jobs, err := costlyJobs(dirs, changed)
	if err != nil {
		return err
	}
	for i, j := range jobs {
		if time.Since(began) > r.limit/2 {
			fmt.Fprintf(r.report.out, "--- %d of %d groups of costly tests had no time; the next call draws another order\n", len(jobs)-i, len(jobs))
			break
		}
		_, failure := r.run(j)
		err = errors.Join(err, failure)
	}

	left := max(r.limit-time.Since(began), r.limit/4)
	args := []string{"run", "./tests/repeat", "-hang", r.hang.String(), "-for", left.String(), "-in", strings.Join(dirs, ",")}
	seeds := exec.Command("go", append(args, suites...)...)
	seeds.Stdout, seeds.Stderr = r.report.out, os.Stderr
	return errors.Join(err, seeds.Run())
}

// costlyJobs returns jobs for the costly tests of the packages, in random order. Packages with a
// changed file come first.
func costlyJobs(dirs, changed []string) ([]job, error) {
	var edited, others []job
	for _, dir := range dirs {
		tests, err := testcode.Uses(dir, lessIfBrief...)
		if err != nil {
			return nil, err
		}
		var names []string
		for name, costly := range tests { // in random order
			if costly {
				names = append(names, name)
			}
		}

		jobs := &others
		if slices.ContainsFunc(changed, func(file string) bool { owner, _ := ownerOf(file); return owner == dir }) {
			jobs = &edited
		}
		for group := range slices.Chunk(names, costlyPerJob) {
			*jobs = append(*jobs, job{dir: dir, args: []string{packageLimit, "-run=^(" + strings.Join(group, "|") + ")$", "."}})
		}
	}

	for _, jobs := range [][]job{edited, others} {
		rand.Shuffle(len(jobs), func(i, j int) { jobs[i], jobs[j] = jobs[j], jobs[i] })
	}
	return append(edited, others...), nil
}
