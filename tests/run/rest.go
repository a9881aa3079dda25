package main

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/testutil/testcode"
)

// The names with which a test does less in a brief run, and also with the flag -short.
var (
	lessIfBrief = []string{"Costly", "BriefVariable"}
	lessIfShort = []string{"Costly", "BriefVariable", "long", "need", "rapid", "Short"}
)

// repeats collects the tests that a brief run has done in the same way. The flag -skip applies to all
// packages of a job, so a name is true only if that holds for each test that has it.
type repeats map[string]bool

// add counts the tests of the packages as done, except those that use one of the names in unless.
func (r repeats) add(packages, unless []string) error {
	return r.each(packages, unless, func(uses bool) bool { return !uses })
}

// keep counts no test of the packages as done.
func (r repeats) keep(packages []string) error {
	return r.each(packages, nil, func(bool) bool { return false })
}

func (r repeats) each(packages, names []string, isDone func(uses bool) bool) error {
	for _, pkg := range packages {
		tests, err := testcode.Uses(test{pkg: pkg}.dir(), names...)
		if err != nil {
			return err
		}

		for name, uses := range tests {
			done, known := r[name]
			r[name] = (done || !known) && isDone(uses)
		}
	}
	return nil
}

// skip returns the flag that leaves out the repeats.
func (r repeats) skip() string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(r)), func(name string) bool { return !r[name] })
	return "-skip=^(" + strings.Join(names, "|") + ")$"
}

// skipRaced returns the flag that leaves out what a brief run has done with the race detector: the
// short tests of concurrent libraries, and the tests with libzmq that are not costly.
func skipRaced(packages []string) (string, error) {
	whole, split := partition(packages, withLibzmq)
	short, others, err := concurrent(split)
	if err != nil {
		return "", err
	}

	r := make(repeats)
	err = errors.Join(r.add(whole, lessIfBrief), r.add(short, lessIfShort), r.keep(others))
	return r.skip(), err
}

// skipCheap returns the flag that leaves out the long tests that a brief run has done.
func skipCheap(packages []string) (string, error) {
	r := make(repeats)
	err := r.add(packages, lessIfBrief)
	return r.skip(), err
}
