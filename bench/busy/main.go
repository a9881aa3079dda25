package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

func main() { harness.Main("busy", registry.Main, run) }

// bench is one run of the benchmark.
type bench struct {
	*harness.Options
	load         load // of the flags
	hold         time.Duration
	busyReplicas int

	dir         string
	supervisor  *harness.Supervisor
	etcdServers []harness.Member
}

func run(ctx context.Context, args []string) error {
	b := new(bench)
	if err := b.parse(args); err != nil {
		return err
	}

	return b.Run(ctx, "busy", func(dir string, s *harness.Supervisor) error {
		what := fmt.Sprintf("%d replicas on loopback with GOMAXPROCS=%d; goroutines are for each processor",
			harness.ClusterSize, b.load.Processors)
		software := []string{"etcd " + harness.ModuleVersion("go.etcd.io/etcd/server/v3")}
		if err := harness.Describe(os.Stdout, b.Dir, software, what); err != nil {
			return err
		}

		b.dir, b.supervisor = dir, s
		servers, err := b.startCluster(etcd)
		if err != nil {
			return err
		}
		b.etcdServers = servers.Members()

		if b.load.Kind != "" {
			return b.examine(ctx)
		}
		return b.measure(ctx)
	})
}

func (b *bench) parse(args []string) (err error) {
	flags := flag.NewFlagSet("busy", flag.ContinueOnError)
	flags.StringVar((*string)(&b.load.Kind), "load", "", fmt.Sprint("make one trial with a load of this `kind`: one of ", loadKinds))
	flags.IntVar(&b.load.Goroutines, "goroutines", 128, "goroutines, shards or clients of -load, for each processor")
	flags.IntVar(&b.load.Processors, "processors", 1, "GOMAXPROCS of each replica")
	flags.IntVar(&b.busyReplicas, "replicas", harness.ClusterSize, "number of replicas that get the load")
	flags.DurationVar(&b.load.Ramp, "ramp", 30*time.Second, "time in which a ramp or -load grows")
	flags.DurationVar(&b.hold, "hold", 61*time.Second, "time for which it then stays")
	b.Options, err = harness.Parse(flags, harness.Defaults{
		Systems:    []string{kith, etcd},
		KillTarget: "no node",
		Quick:      map[string]string{"time": "1s", "rounds": "1", "ramp": "2s", "hold": "2s"},
		QuickHelp:  "one small load, short times, and no takeover of 60 s",
	}, args)

	switch {
	case err != nil:
		return err
	case !slices.Contains(b.Systems, kith) || !slices.Contains(b.Systems, etcd):
		return errors.New("-systems: kith and etcd are always measured together")
	case b.load.Kind != "" && !slices.Contains(loadKinds, b.load.Kind):
		return fmt.Errorf("-load: %q is not one of %v", b.load.Kind, loadKinds)
	case min(b.load.Goroutines, b.load.Processors, b.busyReplicas) < 1 || min(b.load.Ramp, b.hold) < 0:
		return errors.New("-goroutines, -processors and -replicas must be positive, -ramp and -hold must not be negative")
	}
	return nil
}

// measure prints the figures that -only selects.
func (b *bench) measure(ctx context.Context) (err error) {
	filter := harness.Filter{Only: b.Only}
	finish := func() error { return nil }
	if filter.Match(takeover) {
		if finish, err = b.beginTakeover(ctx); err != nil {
			return err
		}
	}

	for _, figure := range []struct {
		name    string
		measure func(context.Context) error
	}{{workDone, b.measureWork}, {inStep, b.measureStep}, {inRamp, b.measureRamp}} {
		if !filter.Match(figure.name) {
			continue
		}
		if err := figure.measure(ctx); err != nil {
			return fmt.Errorf("%s: %w", figure.name, err)
		}
	}
	return finish()
}
