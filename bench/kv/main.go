package main

import (
	"context"
	"errors"
	"flag"
	"os"

	"github.com/kith-go/kith/bench/harness"
)

func main() { harness.Main("kv", registry.Main, run) }

// options contains the values of all flags.
type options struct {
	*harness.Options
	callers []int
	extra   bool
	million int
	shuffle bool
	against string
	rate    float64
}

func parse(args []string) (*options, error) {
	var o options
	flags := flag.NewFlagSet("kv", flag.ContinueOnError)
	flags.BoolVar(&o.extra, "extra", false, "also measure memory, collections, puts, snapshots and restarts with a million keys")
	flags.IntVar(&o.million, "million", 1_000_000, "number of keys for -extra")
	flags.BoolVar(&o.shuffle, "shuffle", false, "write the keys in random order, as a program with hashed keys does")
	flags.StringVar(&o.against, "against", "", "also measure kith in another build of this benchmark, at this `path`")
	flags.Float64Var(&o.rate, "rate", 500, "operations per second across zones")
	var err error
	if o.Options, err = harness.Parse(flags, harness.Defaults{
		Systems:    allSystems,
		Others:     []string{etcdJSON, tanName},
		Kills:      10,
		KillTarget: "each system's leader",
		Quick:      map[string]string{"time": "500ms", "rounds": "1", "kills": "1", "million": "20000"},
		QuickHelp:  "1 and 64 callers and, unless set, -time 500ms, -rounds 1, -kills 1, -million 20000",
	}, args); err != nil {
		return nil, err
	}
	if o.million < 1 || !(o.rate > 0) {
		return nil, errors.New("-million and -rate must be positive")
	}
	o.callers = []int{1, 16, 64, 256}
	if o.Quick {
		o.callers = []int{1, 64}
	}
	return &o, nil
}

// run measures what args select and prints the results.
func run(ctx context.Context, args []string) (err error) {
	o, err := parse(args)
	if err != nil {
		return err
	}
	return o.Run(ctx, "kv", func(dir string, f *harness.Supervisor) error {
		b := &bench{options: o, supervisor: f, report: harness.NewReport(harness.RateName), dir: dir}
		return b.run(os.Stdout)
	})
}
