package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/kith-go/kith/bench/harness"
)

func main() { harness.Main("shard", registry.Main, run) }

// bench is one run of the benchmark.
type bench struct {
	*harness.Options
	shards  int
	rate    int // calls per second of each worker
	against string

	supervisor *harness.Supervisor
	report     *harness.Report
	metrics    sync.Mutex // guards those of report
	dir        string
}

func parse(args []string) (*bench, error) {
	var b bench
	flags := flag.NewFlagSet("shard", flag.ContinueOnError)
	flags.IntVar(&b.shards, "shards", 1024, "number of shards")
	flags.IntVar(&b.rate, "rate", 200, "calls per second of each worker")
	flags.StringVar(&b.against, "against", "", "compare journals with another build of this benchmark, at this `path`")

	defaults := harness.Defaults{
		Systems:    []string{"kith", "etcd", "ring"},
		Kills:      3,
		KillTarget: "a worker of kith and etcd (of the ring: once)",
		Quick: map[string]string{
			"shards": "96",
			"rate":   "20",
			"kills":  "1",
			"rounds": "1",
			"time":   "200ms",
		},
		QuickHelp: "-shards 96, -rate 20, -kills 1, -rounds 1 and -time 200ms, unless set; the ring runs beside the others, and is not paused",
	}

	var err error
	if b.Options, err = harness.Parse(flags, defaults, args); err != nil {
		return nil, err
	}
	if b.shards < 8*workers || b.rate < 1 {
		return nil, fmt.Errorf("-shards must be at least %d, and -rate positive", 8*workers)
	}
	return &b, nil
}

// run measures what args select and prints the results.
func run(ctx context.Context, args []string) error {
	b, err := parse(args)
	if err != nil {
		return err
	}

	return b.Run(ctx, "shard", func(dir string, s *harness.Supervisor) error {
		b.supervisor, b.dir, b.report = s, dir, harness.NewReport(rateName)
		if err := b.describe(os.Stdout); err != nil {
			return err
		}

		// Print the results even if a later measurement has failed.
		return errors.Join(b.measure(), b.report.Print(os.Stdout))
	})
}

func (b *bench) describe(w io.Writer) error {
	software := []string{
		"etcd " + harness.ModuleVersion("go.etcd.io/etcd/server/v3"),
		"ckit " + harness.ModuleVersion("github.com/grafana/ckit"),
	}
	notes := fmt.Sprintf("each system: %d shards on %d worker processes on loopback, %d calls/s",
		b.shards, workers, workers*b.rate)
	return harness.Describe(w, b.Dir, software, notes)
}

// measure measures one system after the other. With -quick the ring, which mostly waits, runs
// beside the others.
func (b *bench) measure() error {
	var ring sync.WaitGroup
	var ringErr, err error
	for _, name := range b.Systems {
		if name == "ring" && b.Quick {
			ring.Go(func() { ringErr = b.measureSystem(name) })
		}
	}

	for _, name := range b.Systems {
		if err == nil && (name != "ring" || !b.Quick) {
			err = b.measureSystem(name)
		}
	}

	ring.Wait()
	return errors.Join(err, ringErr)
}

func (b *bench) measureSystem(name string) error {
	sys := &harness.System{Name: name}
	if err := b.events(sys); err != nil || name == "ring" {
		return err
	}
	if err := b.state(sys); err != nil {
		return err
	}
	if err := b.badRelease(sys); err != nil || !sys.IsKith() {
		return err
	}
	if err := b.eventCosts(sys); err != nil {
		return err
	}
	if err := b.calls(sys); err != nil {
		return err
	}
	return b.scale(sys)
}

// addMetric adds a figure to the report. It is safe for concurrent use.
func (b *bench) addMetric(name, unit string, sys *harness.System, value float64) {
	b.metrics.Lock()
	defer b.metrics.Unlock()

	b.report.AddMetric(name, unit, sys, value)
}

// selected reports whether -only selects the figure with this name.
func (b *bench) selected(name string) bool { return b.Only == nil || b.Only.MatchString(name) }
