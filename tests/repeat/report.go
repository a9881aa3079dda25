package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// excerptLines is how much of its output a failed seed shows without -v.
const excerptLines = 150

// exemptionLine matches the line that a test logs when it excuses a failed check.
var exemptionLine = regexp.MustCompile(`: exemption "(.*?)"`)

// report prints the results of a batch as they arrive, and a summary. It fails if a seed has.
func (r *runner) report(b batch, results <-chan result) error {
	var seeds, failed int
	var took time.Duration
	exempted := make(map[string]int) // seeds by exemption

	for res := range results {
		r.print(b.suite, res)
		seeds++
		took += res.took
		if res.err != nil {
			failed++
		}
		for _, name := range exemptions(res.output) {
			exempted[name]++
		}
	}

	for _, name := range slices.Sorted(maps.Keys(exempted)) {
		fmt.Fprintf(r.out, "--- %s: %d of %d seeds used the exemption %q\n", b.name, exempted[name], seeds, name)
	}
	if failed > 0 {
		return fmt.Errorf("%s: %d of %d seeds failed", b.name, failed, seeds)
	}
	fmt.Fprintf(r.out, "ok  \t%s\t%d seeds\t%.1fs of CPU\n", b.test, seeds, took.Seconds())
	return nil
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

// exemptions returns the names of the exemptions in the output, each once.
func exemptions(output string) (names []string) {
	for _, match := range exemptionLine.FindAllStringSubmatch(output, -1) {
		names = append(names, match[1])
	}
	slices.Sort(names)
	return slices.Compact(names)
}
