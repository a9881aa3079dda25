package main

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
)

// listed runs the tests in a file, whose lines have a directory and a pattern for -run.
func (r runner) listed(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}

	var packages []string
	patterns := make(map[test][]string)
	for line := range strings.Lines(string(text)) {
		dir, pattern, _ := strings.Cut(strings.TrimSpace(line), " ")
		name, _, _ := strings.Cut(pattern, "/")
		t := test{path.Join(rootModule, dir), strings.Trim(name, "^$")}
		packages, patterns[t] = append(packages, t.pkg), append(patterns[t], pattern)
	}
	if len(packages) == 0 {
		return fmt.Errorf("%s lists no tests", file)
	}

	// The short tests are cached after "make test". Their results tell which tests are long.
	left, err := r.run(quickJob().with(distinct(packages)...))
	if err != nil {
		return err
	}

	var long, withLong []string
	for _, t := range left {
		if patterns[t] != nil {
			long, withLong = append(long, patterns[t]...), append(withLong, t.pkg)
		}
	}
	if len(long) == 0 {
		return nil
	}

	j := job{cached: true, args: []string{packageLimit, parallel(1), "-run=" + strings.Join(distinct(long), "|")}}
	_, err = r.run(j.with(slices.Concat(partition(distinct(withLong), slowest))...))
	return err
}

// distinct returns each of the words once, sorted.
func distinct(words []string) []string { return slices.Compact(slices.Sorted(slices.Values(words))) }
