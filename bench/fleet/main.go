package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

func main() { harness.Main("fleet", registry.Main, run) }

// options contains the values of all flags.
type options struct {
	harness.Options
	observers    int
	changes      int
	settle, idle time.Duration
	etcd         bool
}

func parse(args []string) (*options, error) {
	var o options
	flags := flag.NewFlagSet("fleet", flag.ContinueOnError)
	flags.IntVar(&o.observers, "observers", 97, "number of observers, and of processes that watch etcd")
	flags.IntVar(&o.changes, "changes", 200, "number of changes that all of them receive")
	flags.IntVar(&o.Rounds, "rounds", 1, "number of rounds, of which the median is reported")
	flags.DurationVar(&o.Window, "time", 700*time.Millisecond, "duration of each window of writes or reads")
	flags.DurationVar(&o.settle, "settle", 15*time.Second, "time between the start of a cluster and the first measurement")
	flags.DurationVar(&o.idle, "idle", 10*time.Second, "duration of the measurement of idle CPU time")
	flags.BoolVar(&o.etcd, "etcd", true, "also measure etcd")
	flags.StringVar(&o.Dir, "dir", os.TempDir(), "`directory` in which to create the temporary directory with all state")
	flags.BoolVar(&o.Keep, "keep", false, "keep the temporary directory, which has the logs")
	flags.StringVar(&o.Profile, "profile", "", "write CPU and heap profiles of each phase to this `directory`")
	flags.BoolVar(&o.Quick, "quick", false, "smoke test with 4 observers and short times, unless they are set")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}

	if o.Quick { // the flags that were given count last
		quick := []string{"-observers=4", "-changes=10", "-time=50ms", "-settle=0s", "-idle=2s"}
		if err := flags.Parse(append(quick, args...)); err != nil {
			return nil, err
		}
	}
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if o.observers < 1 || o.changes < 1 || o.Rounds < 1 || o.Window <= 0 || o.idle <= 0 {
		return nil, errors.New("-observers, -changes, -rounds, -time and -idle must be positive")
	}

	if o.Profile != "" {
		return &o, os.MkdirAll(o.Profile, 0o755)
	}
	return &o, nil
}

// run measures what args select and prints the results.
func run(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err != nil {
		return err
	}

	return o.Run(ctx, "fleet", func(dir string, s *harness.Supervisor) error {
		b := &bench{options: o, supervisor: s, report: harness.NewReport(harness.RateName), dir: dir}
		return b.run(os.Stdout)
	})
}
