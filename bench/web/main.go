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
	callers = 64
	// population is the number of clients, and of sessions, in the closed loops.
	population = 10_000
	// mostItems is the number of clients, and of sessions, whose memory is measured by default.
	mostItems = 500_000

	kithName = "kith"
	// followerName is the rival that stands for kith with its callers at a follower.
	followerName = "follower"
)

func main() { harness.Main("web", registry.Main, run) }

// bench is one run of the benchmark.
type bench struct {
	*harness.Options
	items  int
	redis  string // the path of its server
	filter harness.Filter
	report *harness.Report

	dir        string
	supervisor *harness.Supervisor
	systems    []*harness.System // without clusters, until measureRates
}

func rateName(c harness.Case, _ string) string { return fmt.Sprint(c.Op, " c=", c.Callers) }

func run(ctx context.Context, args []string) (err error) {
	b := &bench{report: harness.NewReport(rateName)}
	flags := flag.NewFlagSet("web", flag.ContinueOnError)
	flags.IntVar(&b.items, "items", mostItems, "`number` of clients and of sessions whose memory is measured")
	b.Options, err = harness.Parse(flags, harness.Defaults{
		Systems:    []string{kithName, redisserver.Durable, redisserver.Defaults},
		KillTarget: "nothing",
		Quick:      map[string]string{"time": "300ms", "rounds": "1", "items": "5000"},
		QuickHelp:  "-time 300ms, -rounds 1 and -items 5000, unless set",
	}, args)
	if err != nil {
		return err
	}
	if b.items < 10 || b.items > mostItems {
		return fmt.Errorf("-items must be between 10 and %d", mostItems)
	}

	b.filter = harness.Filter{Only: b.Only, Name: rateName}
	for _, name := range b.Systems {
		b.systems = append(b.systems, &harness.System{Name: name, Embedded: name == kithName})
	}

	software := []string{
		"scs " + harness.ModuleVersion("github.com/alexedwards/scs/v2"),
		"redis_rate " + harness.ModuleVersion("github.com/go-redis/redis_rate/v10"),
	}
	if slices.ContainsFunc(b.Systems, redisserver.Is) {
		var version string
		if b.redis, version = redisserver.Find(); b.redis == "" {
			return errors.New("found no Redis 7.2 or later: run make bench-redis, or pass -systems kith")
		}
		software = append(software, "Redis "+version)
	}

	return b.Run(ctx, "web", func(dir string, s *harness.Supervisor) error {
		what := fmt.Sprintf("each system: %d processes on loopback, %d clients and sessions; %v measured, median of %d rounds",
			harness.ClusterSize, population, b.Window, b.Rounds)
		if err := harness.Describe(os.Stdout, b.Dir, software, what); err != nil {
			return err
		}

		// Print the results even if a later measurement has failed.
		b.dir, b.supervisor = dir, s
		return errors.Join(b.measure(), b.report.Print(os.Stdout))
	})
}

func (b *bench) measure() error {
	for _, step := range []func() error{b.measureFloods, b.measureMemory, b.measureRates} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// system returns the system with this name, or nil if it is not selected.
func (b *bench) system(name string) *harness.System {
	if i := slices.Index(b.Systems, name); i >= 0 {
		return b.systems[i]
	}
	return nil
}

// start starts an empty cluster of a system, and returns its leader too.
func (b *bench) start(sys *harness.System) (c *harness.Cluster, leader int, err error) {
	dir, err := os.MkdirTemp(b.dir, "cluster")
	if err != nil {
		return nil, 0, err
	}

	config := harness.ClusterConfig{System: sys.Name, Dir: dir, Embedded: true}
	if redisserver.Is(sys.Name) {
		config = redisserver.Config(b.redis, sys.Name, dir)
	}
	config.Profile = b.Profile
	if c, err = harness.StartCluster(b.supervisor, config); err != nil {
		return nil, 0, err
	}
	leader, err = c.Leader()
	return c, leader, err
}

// withNewCluster calls do with an empty cluster of a system, and then kills all processes.
func (b *bench) withNewCluster(sys *harness.System, do func(c *harness.Cluster, leader int) error) error {
	defer b.supervisor.KillAll()
	c, leader, err := b.start(sys)
	if err != nil {
		return err
	}
	return do(c, leader)
}
