package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

func main() { harness.Main("memory", registry.Main, run) }

// bench is one run of the benchmark.
type bench struct {
	*harness.Options
	sizeMiB, valueBytes int

	supervisor *harness.Supervisor
	report     *harness.Report
	kith       *harness.System // names the figures
}

func run(ctx context.Context, args []string) (err error) {
	b := &bench{report: harness.NewReport(harness.RateName), kith: &harness.System{Name: "kith"}}
	flags := flag.NewFlagSet("memory", flag.ContinueOnError)
	flags.IntVar(&b.sizeMiB, "size", 256, "`MiB` of state")
	flags.IntVar(&b.valueBytes, "value", 1024, "`bytes` of each value")
	b.Options, err = harness.Parse(flags, harness.Defaults{
		Systems:    []string{"kith"},
		KillTarget: "no node",
		Quick:      map[string]string{"size": "4", "rounds": "1"},
		QuickHelp:  "-size 4 and -rounds 1, unless set",
	}, args)
	if err != nil {
		return err
	}
	if b.valueBytes < 1 || b.sizeMiB < 1 || b.sizeMiB > 1000 {
		return errors.New("-value must be positive, and -size between 1 and 1000")
	}

	return b.Run(ctx, "memory", func(dir string, s *harness.Supervisor) error {
		b.supervisor = s
		what := fmt.Sprintf("%d processes on loopback, %d MiB of state, %d-byte values", harness.ClusterSize, b.sizeMiB, b.valueBytes)
		if err := harness.Describe(os.Stdout, b.Dir, nil, what); err != nil {
			return err
		}
		return errors.Join(b.measureAll(dir), b.report.Print(os.Stdout))
	})
}

func (b *bench) measureAll(dir string) error {
	dir = filepath.Join(dir, "state")
	for range b.Rounds {
		if err := b.measure(dir, "", 0); err != nil {
			return err
		}
		if err := b.measure(dir, " with GOMEMLIMIT", (b.sizeMiB*3/2+64)*9/10); err != nil {
			return err
		}
	}
	return nil
}

// measure runs one cluster, whose processes have this limit unless it is 0.
func (b *bench) measure(dir, suffix string, limitMiB int) error {
	c, err := harness.StartCluster(b.supervisor, harness.ClusterConfig{System: "kith", Dir: dir, Embedded: true, Profile: b.Profile})
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	defer b.supervisor.KillAll()

	for _, server := range c.Servers {
		if err := server.Call(harness.CallTimeout, "limit", limitJob{MiB: limitMiB}, nil); err != nil {
			return err
		}
	}

	took, err := b.load(c)
	if err != nil {
		return err
	}
	b.report.AddMetric("time to overwrite the state"+suffix, "s", b.kith, took.Round(time.Millisecond).Seconds())
	if err := b.addPeak(c, "peak memory", suffix); err != nil {
		return err
	}

	if err := b.catchUp(c, 0); err != nil {
		return err
	}
	if !b.Quick { // the log of a small state is never too short
		if err := b.catchUp(c, dropTime); err != nil {
			return err
		}
	}
	return b.addPeak(c, "peak memory after a catch-up", suffix)
}

func (b *bench) addPeak(c *harness.Cluster, name, suffix string) error {
	peak, err := peakMiB(c)
	if err == nil {
		b.report.AddMetric(name+suffix, "MiB", b.kith, peak)
		b.report.AddMetric(name+" to state"+suffix, "", b.kith, peak/float64(b.sizeMiB))
	}
	return err
}

// peakMiB returns the most resident memory that a server has had.
func peakMiB(c *harness.Cluster) (float64, error) {
	var peak int64
	for _, pid := range c.PIDs() {
		kib, err := harness.ProcStatus(pid, "VmHWM")
		if err != nil {
			return 0, err
		}
		peak = max(peak, kib)
	}
	return float64(peak) / 1024, nil
}
