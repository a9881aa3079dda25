package growth

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"slices"
	"testing"
)

var (
	full  = flag.Bool("full", false, "measure all sizes, and print the table")
	only  = flag.String("only", "", "run only the rows that match this regular expression")
	write = flag.Bool("write", false, "rewrite bench/results/growth.txt")
)

const results = "../results/growth.txt"

// operation is a row of the table.
type operation struct {
	name  string
	usual int // the smallest n
	run   func(*trial)
	cause string // of a cost that is known to grow
}

func TestGrowth(t *testing.T) {
	if *write && (!*full || *only != "") {
		t.Fatal("-write needs the whole table: pass -full, and omit -only")
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))

	factors := []int{1}
	if *full {
		factors = []int{1, 10, 100}
		fmt.Print(header())
	}

	var rows []row
	for _, op := range selected(t) {
		r := row{operation: op}
		for _, factor := range factors {
			r.costs = append(r.costs, runTrial(t, op, op.usual*factor))
		}
		if rows = append(rows, r); *full {
			fmt.Print(r)
		}
	}
	if *full {
		fmt.Print(causes(rows))
	}

	if *write && !t.Failed() {
		if err := os.WriteFile(results, []byte(table(rows)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// selected returns the operations that match -only.
func selected(t *testing.T) []operation {
	pattern, err := regexp.Compile(*only)
	if err != nil {
		t.Fatalf("-only: %v", err)
	}

	all := slices.Concat(keys, watches, locks, groups, sessions, services, schedules, queues, messages, shards, journals, cluster)
	all = slices.DeleteFunc(all, func(op operation) bool { return !pattern.MatchString(op.name) })
	if len(all) == 0 {
		t.Fatalf("-only: no row matches %q", *only)
	}
	return all
}
