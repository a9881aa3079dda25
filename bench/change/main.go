package main

import (
	"context"
	"errors"
	"flag"
	"os"

	"github.com/kith-go/kith/bench/harness"
)

func main() { harness.Main("change", registry.Main, run) }

// options contains the values of all flags.
type options struct {
	*harness.Options
	size   int // MiB
	rate   int
	edits  int
	starts int

	onlyEdits bool
}

func parse(args []string) (*options, error) {
	var o options
	flags := flag.NewFlagSet("change", flag.ContinueOnError)
	flags.IntVar(&o.size, "size", 64, "size of the state in `MiB`")
	flags.IntVar(&o.rate, "rate", 2000, "writes per second")
	flags.IntVar(&o.edits, "edits", 50, "number of edits of the list of peers in a round, even")
	flags.IntVar(&o.starts, "starts", 5, "number of new clusters whose starts, stops and crashes are measured")
	flags.BoolVar(&o.onlyEdits, "only-edits", false, "measure only edits of the list of peers, without state")
	var err error
	if o.Options, err = harness.Parse(flags, harness.Defaults{
		Systems:    []string{"kith", "etcd", memberlistName},
		KillTarget: "nothing",
		Quick:      map[string]string{"size": "4", "rate": "300", "edits": "6", "starts": "1", "rounds": "1"},
		QuickHelp:  "-size 4, -rate 300, -edits 6, -starts 1 and -rounds 1, unless set",
	}, args); err != nil {
		return nil, err
	}
	if o.size < 1 || o.rate < 1 || o.edits < 1 || o.edits%2 != 0 { // the second edit undoes the first one, in etcd
		return nil, errors.New("-size, -rate and -edits must be positive, and -edits even")
	}
	if o.onlyEdits {
		o.size, o.rate, o.starts = 0, 0, 0
	}
	return &o, nil
}

// run measures what args select and prints the results.
func run(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	return o.Run(ctx, "change", func(dir string, s *harness.Supervisor) error {
		b := &bench{options: o, supervisor: s, report: harness.NewReport(harness.RateName), dir: dir}
		return b.run(os.Stdout)
	})
}
