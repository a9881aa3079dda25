package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers/redisserver"
)

func main() { harness.Main("jobs", registry.Main, run) }

// bench is one run of the benchmark.
type bench struct {
	*harness.Options
	against  string
	redis    string // the path of the server
	postgres postgres

	systems    []*harness.System
	supervisor *harness.Supervisor
	stateDir   string
	filter     harness.Filter
	report     *harness.Report
	rates      map[harness.Case]float64 // the latest
}

func rateName(c harness.Case, _ string) string { return fmt.Sprintf("%s c=%d", c.Op, c.Callers) }

func run(ctx context.Context, args []string) (err error) {
	b := &bench{report: harness.NewReport(rateName), rates: make(map[harness.Case]float64)}
	flags := flag.NewFlagSet("jobs", flag.ContinueOnError)
	flags.StringVar(&b.against, "against", "", "also measure the rates of kith in this other build of the `program`")
	b.Options, err = harness.Parse(flags, harness.Defaults{
		Systems:    []string{kithName, natsName, natsDefaults, asynqName, riverName},
		Kills:      1,
		KillTarget: "a worker of each system",
		Quick:      map[string]string{"time": "100ms", "rounds": "1", "kills": "0"},
		QuickHelp:  "-time 100ms, -rounds 1 and -kills 0, unless set",
	}, args)
	if err != nil {
		return err
	}
	b.filter = harness.Filter{Only: b.Only, Name: rateName}
	software := b.chooseSystems()

	return b.Run(ctx, "jobs", func(dir string, s *harness.Supervisor) error {
		b.stateDir, b.supervisor = dir, s
		if err := harness.Describe(os.Stdout, b.Dir, software, "see the documentation of bench/jobs; only adds have latencies"); err != nil {
			return err
		}

		err := b.measureRounds()
		if err == nil {
			err = b.measureKills()
		}
		return errors.Join(err, b.report.Print(os.Stdout))
	})
}

// chooseSystems leaves out the systems whose server is not installed, and returns the versions of the others.
func (b *bench) chooseSystems() (software []string) {
	var redisVersion, postgresVersion string
	b.redis, redisVersion = redisserver.Find()
	b.postgres, postgresVersion = findPostgres()

	software = []string{"nats-server " + harness.ModuleVersion("github.com/nats-io/nats-server/v2")}
	for _, name := range b.Systems {
		switch {
		case name == asynqName && b.redis == "", name == riverName && b.postgres == "":
			harness.Progress("%s is left out, because its server is missing; run: make bench-redis bench-postgres", name)
			continue
		case name == asynqName:
			software = append(software, "asynq "+harness.ModuleVersion("github.com/hibiken/asynq"), "Redis "+redisVersion)
		case name == riverName:
			software = append(software, "river "+harness.ModuleVersion("github.com/riverqueue/river"), "PostgreSQL "+postgresVersion)
		}
		b.systems = append(b.systems, &harness.System{Name: name, Embedded: name == kithName})
	}
	if b.against != "" {
		b.systems = append(b.systems, &harness.System{Name: harness.Baseline, Embedded: true})
	}
	return software
}
