package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// A suite is a random test.
type suite struct {
	name      string
	pkg, test string
	flags     string // the prefix of its flags from, seeds and log
}

var suites = []suite{
	{"faults", "./tests/faults", "TestRandomFaults", "faults"},
	{"shards", "./tests/faults", "TestRandomFaultsWithShards", "faults"},
	{"requests", "./tests/faults", "TestRandomFaultsWithRequests", "faults"},
	{"stops", "./tests/faults", "TestRandomStops", "faults"},
	{"drains", "./tests/faults", "TestRandomDrains", "faults"},
	{"forward", "./tests/faults", "TestRandomForwarding", "faults"},
	{"jobs", "./tests/faults", "TestRandomJobs", "faults"},
	{"late", "./tests/faults", "TestRandomLateNodes", "faults"},
	{"containment", "./tests/faults", "TestContainment", "faults"},
	{"operator", "./tests/operator", "TestOperator", "operator"},
	{"expect", "./tests/operator", "TestSameConfiguration", "operator"},
	{"memory", "./tests/repeat/testdata/memory", "TestMemory", "memory"},
}

// args returns the arguments with which the test binary runs one seed, and prints all logs.
func (s suite) args(seed uint64) []string {
	return []string{
		"-test.v",
		"-test.run=^" + s.test + "$",
		fmt.Sprintf("-%s.from=%d", s.flags, seed),
		fmt.Sprintf("-%s.seeds=1", s.flags),
		fmt.Sprintf("-%s.log", s.flags),
	}
}

// A batch is a range of seeds of one suite.
type batch struct {
	suite
	first, last uint64
}

// parseBatch parses SUITE:SEED or SUITE:FIRST-LAST. If fresh is not 0, a SUITE alone stands for all
// seeds from fresh on.
func parseBatch(text string, fresh uint64) (batch, error) {
	name, seeds, hasSeeds := strings.Cut(text, ":")
	i := slices.IndexFunc(suites, func(s suite) bool { return s.name == name })
	if i < 0 {
		return batch{}, fmt.Errorf(`unknown test %q; see "go doc ./tests/repeat"`, name)
	}

	if !hasSeeds && fresh != 0 {
		return batch{suites[i], fresh, math.MaxInt64}, nil
	}

	from, to, isRange := strings.Cut(seeds, "-")
	if !isRange {
		to = from
	}
	first, firstErr := strconv.ParseUint(from, 10, 63)
	last, lastErr := strconv.ParseUint(to, 10, 63)
	if firstErr != nil || lastErr != nil || last < first {
		return batch{}, fmt.Errorf("invalid seeds %q; write %s:7 or %[2]s:1-100", seeds, name)
	}
	return batch{suites[i], first, last}, nil
}
