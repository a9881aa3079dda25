package main

import (
	"path"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/mutation/detection"
)

// safety runs the tests that catch the deliberate bugs in safety rules, without any bug.
func (r runner) safety(all []detection.Detection) error {
	all = slices.DeleteFunc(slices.Clone(all), func(d detection.Detection) bool { return !d.IsSafety() })

	var packages []string
	for _, d := range all {
		packages = append(packages, path.Join(rootModule, d.Package))
	}
	slices.Sort(packages)

	// The short ones are cached after "make test", which also tells which ones are long.
	left, err := r.run(quickJob().with(slices.Compact(packages)...))
	if err != nil {
		return err
	}

	var patterns, withLong []string
	for _, d := range all {
		if t := (test{path.Join(rootModule, d.Package), d.Test()}); slices.Contains(left, t) {
			patterns, withLong = append(patterns, d.Run), append(withLong, t.pkg)
		}
	}
	if len(patterns) == 0 {
		return nil
	}
	slices.Sort(withLong)

	j := job{cached: true, args: []string{packageLimit, parallel(1), "-run=" + strings.Join(patterns, "|")}}
	_, err = r.run(j.with(slices.Concat(partition(slices.Compact(withLong), slowest))...))
	return err
}
