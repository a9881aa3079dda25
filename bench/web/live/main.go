package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers/redisserver"
)

const (
	kithName       = "kith"
	pubsubName     = "pubsub"
	centrifugeName = "centrifuge"
	browsersKind   = "browsers"
)

// process is what the jobs of a child work on: a *replica or *browsers.
type process interface{ harness.Prober }

// registry lists the child processes and their jobs.
var registry = harness.Registry[process]{
	Kinds: map[string]func(context.Context, harness.Spec) (process, func(), error){
		kithName:       startReplica(startKith),
		pubsubName:     startReplica(startPubsub),
		centrifugeName: startReplica(startCentrifuge),
		browsersKind:   startBrowsers,
	},
	Jobs: map[string]func() harness.Job[process]{
		"publish": func() harness.Job[process] { return new(publishJob) },
		"memory":  func() harness.Job[process] { return new(memoryJob) },
		"open":    func() harness.Job[process] { return new(openJob) },
		"collect": func() harness.Job[process] { return new(collectJob) },
	},
}

func main() { harness.Main("web/live", registry.Main, run) }

// bench is one run of the benchmark.
type bench struct {
	*harness.Options
	few, many int    // numbers of streams
	redis     string // the path of its server
	filter    harness.Filter
	report    *harness.Report
	systems   []*harness.System

	dir        string
	supervisor *harness.Supervisor
}

func run(ctx context.Context, args []string) (err error) {
	b := &bench{report: harness.NewReport(nil)}
	flags := flag.NewFlagSet("live", flag.ContinueOnError)
	flags.IntVar(&b.few, "streams", 1000, "`number` of streams; some cases have ten times as many")
	b.Options, err = harness.Parse(flags, harness.Defaults{
		Systems:    []string{kithName, pubsubName, centrifugeName},
		KillTarget: "nothing",
		Quick:      map[string]string{"time": "200ms", "rounds": "1"},
		QuickHelp:  "-time 200ms and -rounds 1, unless set",
	}, args)
	if err != nil {
		return err
	}
	if b.few < 1 {
		return errors.New("-streams must be positive")
	}

	b.many = 10 * b.few
	b.filter = harness.Filter{Only: b.Only}
	for _, name := range b.Systems {
		b.systems = append(b.systems, &harness.System{Name: name, Embedded: true})
	}

	var software []string
	if !slices.Equal(b.Systems, []string{kithName}) {
		var version string
		if b.redis, version = redisserver.Find(); b.redis == "" {
			return errors.New("found no Redis 7.2 or later: run make bench-redis, or pass -systems kith")
		}
		software = []string{"centrifuge " + harness.ModuleVersion("github.com/centrifugal/centrifuge"), "Redis " + version}
	}

	return b.Run(ctx, "live", func(dir string, s *harness.Supervisor) error {
		what := fmt.Sprintf("each system: %d replicas on loopback, events of %d bytes; %v measured, median of %d rounds",
			harness.ClusterSize, eventBytes, b.Window, b.Rounds)
		if err := harness.Describe(os.Stdout, b.Dir, software, what); err != nil {
			return err
		}

		// Print the results even if a measurement has failed.
		b.dir, b.supervisor = dir, s
		err := b.measureEvents()
		if err == nil {
			err = b.measureMemory()
		}
		return errors.Join(err, b.report.Print(os.Stdout))
	})
}
