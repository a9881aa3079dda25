package main

import (
	"context"
	"errors"
	"flag"
	"os"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

func main() { harness.Main("lock", registry.Main, run) }

// options contains the values of all flags.
type options struct {
	*harness.Options
	callers     []int // numbers of callers that have a lock each
	lockCallers []int // numbers of callers of one lock
	groups      int
	against     string
	stops       int
	loadedKills int
	saturate    time.Duration
}

func parse(args []string) (*options, error) {
	o := options{callers: []int{1, 16, 64}, lockCallers: []int{2, 16}}
	flags := flag.NewFlagSet("lock", flag.ContinueOnError)
	flags.IntVar(&o.groups, "groups", 1000, "number of groups with ten members each")
	flags.IntVar(&o.stops, "stops", 21, "number of times that a lock holder, and then a leader and a lock holder, is stopped")
	flags.IntVar(&o.loadedKills, "loaded-kills", 0, "number of times that a lock holder of kith is killed under full load")
	flags.DurationVar(&o.saturate, "saturate", 0, "how long kith keeps sessions of one second while other programs saturate the CPUs")
	flags.StringVar(&o.against, "against", "", "also measure kith in another build of this benchmark, at this `path`")
	var err error
	if o.Options, err = harness.Parse(flags, harness.Defaults{
		Systems:    allSystems,
		Kills:      20,
		KillTarget: "a lock holder, and then a leader and a lock holder,",
		Quick:      map[string]string{"time": "400ms", "rounds": "1", "kills": "1", "stops": "1", "groups": "20"},
		QuickHelp:  "1 and 64 callers and, unless set, -time 400ms, -rounds 1, -kills 1, -stops 1, -groups 20",
	}, args); err != nil {
		return nil, err
	}
	if o.groups < 1 {
		return nil, errors.New("-groups must be positive")
	}
	if o.Quick {
		o.callers = []int{1, 64}
	}
	return &o, nil
}

// run measures what args select and prints the results.
func run(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	return o.Run(ctx, "lock", func(dir string, f *harness.Supervisor) error {
		b := &bench{options: o, report: harness.NewReport(rateName), supervisor: f, dir: dir,
			filter: harness.Filter{Only: o.Only, Name: rateName, Paths: []string{""}}}
		return b.run(os.Stdout)
	})
}
