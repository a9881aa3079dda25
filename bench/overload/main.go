package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/bench/harness"
)

func main() { harness.Main("overload", registry.Main, run) }

// bench is one run of the benchmark.
type bench struct {
	*harness.Options
	valueBytes int
	report     *harness.Report
	rates      map[rateKey][]float64 // of each round
}

// rateKey is the name of a line, and "kith" or what it is compared with.
type rateKey struct{ name, of string }

func run(ctx context.Context, args []string) (err error) {
	b := &bench{report: harness.NewReport(harness.RateName), rates: make(map[rateKey][]float64)}
	flags := flag.NewFlagSet("overload", flag.ContinueOnError)
	flags.IntVar(&b.valueBytes, "value", 500_000, "`bytes` of a bulk write")
	b.Options, err = harness.Parse(flags, harness.Defaults{
		Systems:    []string{"kith", "etcd"},
		KillTarget: "no node",
		Quick:      map[string]string{"time": "500ms", "rounds": "1"},
		QuickHelp:  "-time 500ms and -rounds 1, unless set",
	}, args)
	if err != nil {
		return err
	}
	if b.valueBytes < 1 {
		return errors.New("-value must be positive")
	}

	systems := []*harness.System{{Name: "kith", Embedded: true}, {Name: "etcd"}, {Name: "kith", Path: httpPath}}
	systems = slices.DeleteFunc(systems, func(s *harness.System) bool { return !slices.Contains(b.Systems, s.Name) })

	return b.Run(ctx, "overload", func(dir string, s *harness.Supervisor) error {
		what := fmt.Sprintf("%d processes on loopback, bulk writes of %d bytes", harness.ClusterSize, b.valueBytes)
		software := []string{"etcd " + harness.ModuleVersion("go.etcd.io/etcd/server/v3")}
		if err := harness.Describe(os.Stdout, b.Dir, software, what); err != nil {
			return err
		}

		for round := range b.Rounds {
			for _, sys := range harness.InTurns(round, systems) {
				harness.Progress("round %d of %d: %s%s", round+1, b.Rounds, sys.Name, sys.Path)
				if err := b.measure(s, filepath.Join(dir, "state"), sys); err != nil {
					return err
				}
			}
		}

		defer b.printRates()
		return b.report.Print(os.Stdout)
	})
}

// printRates prints a line for each rate of kith. etcd's rates are compared with both paths.
func (b *bench) printRates() {
	for _, line := range []rateKey{{bulkRate, "etcd"}, {goodput, "capacity"}, {listedPuts, "alone"}, {listRate, "alone"}} {
		for _, name := range []string{line.name, line.name + httpPath} {
			ours, theirs := b.rates[rateKey{name, "kith"}], b.rates[rateKey{name, line.of}]
			if line.of == "etcd" {
				theirs = b.rates[line]
			}

			if x, y := harness.Median(ours), harness.Median(theirs); ours != nil && theirs != nil {
				fmt.Printf("%s: kith %.0f/s %s %.0f/s ratio %.2f\n", name, x, line.of, y, x/y)
			} else if ours != nil {
				fmt.Printf("%s: kith %.0f/s\n", name, x)
			}
		}
	}
}
