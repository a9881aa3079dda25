package main

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// excerptLines is how much of its output a failed seed shows without -v.
const excerptLines = 150

var (
	// countedLine matches the line that a test logs for harm outside the promises.
	countedLine = regexp.MustCompile(`: counted "(.*?)"`)
	// coveredLine matches the one for a fault to which Containment applies.
	coveredLine = regexp.MustCompile(`: covered "(.*?)"`)
	// readsLine matches the one of sim.FollowerReads.
	readsLine = regexp.MustCompile(`: follower reads: (\d+)`)
)

// report prints the results of a batch as they arrive, and a summary. It fails if a seed has, or if a
// count is above its limit.
func (r *runner) report(b batch, results <-chan result) (err error) {
	var seeds, failed, histories, reads int
	var took time.Duration
	counted := make(map[string][]uint64) // seeds by check
	covered := make(map[string]int)      // by kind of fault

	for res := range results {
		r.print(b.suite, res)
		seeds++
		took += res.took
		if res.err != nil {
			failed++
		}
		for _, check := range slices.Compact(names(countedLine, res.output)) {
			counted[check] = append(counted[check], res.seed)
		}
		for _, fault := range names(coveredLine, res.output) {
			covered[fault]++
		}
		for _, digits := range names(readsLine, res.output) {
			n, _ := strconv.Atoi(digits)
			histories, reads = histories+1, reads+n
		}
	}

	if histories > 0 {
		fmt.Fprintf(r.out, "--- %s: %d histories have %d reads at a follower among two or three voters\n", b.name, histories, reads)
	}
	for _, fault := range slices.Sorted(maps.Keys(covered)) {
		fmt.Fprintf(r.out, "--- %s: Containment has covered %d faults in which %s\n", b.name, covered[fault], fault)
	}
	for _, check := range slices.Sorted(maps.Keys(counted)) {
		hits, limit := counted[check], limitOf(b.name, check, seeds)
		line := fmt.Sprintf("%s: %s: %d of %d seeds, limit %d", b.name, check, len(hits), seeds, limit)
		if fmt.Fprintln(r.out, "---", line); len(hits) > limit {
			err = errors.Join(err, fmt.Errorf("%s; the seeds are %v", line, hits))
		}
	}

	if failed > 0 {
		err = errors.Join(err, fmt.Errorf("%s: %d of %d seeds failed", b.name, failed, seeds))
	}
	if err == nil {
		fmt.Fprintf(r.out, "ok  \t%s\t%d seeds\t%.1fs of CPU\n", b.test, seeds, took.Seconds())
	}
	return err
}

func (r *runner) print(s suite, res result) {
	if r.verbose {
		fmt.Fprint(r.out, res.output)
	} else if res.err != nil {
		fmt.Fprint(r.out, excerpt(res.output))
	}

	fmt.Fprintf(r.out, "%s:%d\thash %s\t%.1fs\n", s.name, res.seed, res.hash(), res.took.Seconds())
	if res.err != nil {
		fmt.Fprintf(r.out, "%v\n--- FAIL: %s\n", res.err, r.commandFor(s, res.seed))
	}
}

// excerpt returns the beginning of the output, without the log of the nodes.
func excerpt(output string) string {
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(output)), func(line string) bool {
		return strings.Contains(line, " level=")
	})
	return strings.Join(lines[:min(len(lines), excerptLines)], "")
}

// names returns the name in each matching line of the output, sorted.
func names(line *regexp.Regexp, output string) (found []string) {
	for _, match := range line.FindAllStringSubmatch(output, -1) {
		found = append(found, match[1])
	}
	slices.Sort(found)
	return found
}
