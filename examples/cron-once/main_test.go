package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/examples/internal/replicas"
	"github.com/kith-go/kith/internal/testutil/long"
)

func TestMain(m *testing.M) { replicas.Main(m, main) }

// TestOneReport: one of three replicas writes the report at each fire time, also after it was killed.
func TestOneReport(t *testing.T) {
	long.Test(t)
	c := replicas.Loopback(t)
	var all []*replicas.Process
	for _, name := range []string{"alpha", "bravo", "charlie"} {
		all = append(all, c.Start(name, "-schedule", "@every 1s"))
	}
	author := awaitReports(t, all, 2)
	for _, p := range all {
		if p.Name == author {
			p.Kill()
		}
	}
	awaitReports(t, all, 5)
	for _, p := range all {
		if p.Name != author {
			p.Terminate()
		}
	}
}

// awaitReports waits for n reports and returns who has written the last one. It fails the test if there are two for one fire time.
func awaitReports(t *testing.T, all []*replicas.Process, n int) (author string) {
	t.Helper()
	replicas.Await(t, fmt.Sprintf("%d reports", n), func() bool {
		authors, last := make(map[string]string), ""
		for _, p := range all {
			for _, line := range p.Lines() {
				at, by, ok := strings.Cut(line, ": report by ")
				if !ok || authors[at] != "" {
					t.Fatalf("%s prints %q; for that time there is a report by %q", p.Name, line, authors[at])
				}
				authors[at], last = by, max(last, at)
			}
		}
		author = authors[last]
		return len(authors) >= n
	})
	return author
}
