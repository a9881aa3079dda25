package harness

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Options are the flags that all benchmarks share.
type Options struct {
	Only    *regexp.Regexp
	Systems []string
	Warmup  time.Duration
	Window  time.Duration
	Rounds  int
	Kills   int
	Conns   int
	Dir     string
	Keep    bool
	Profile string
	Quick   bool
}

// Defaults configures the flags of one benchmark.
type Defaults struct {
	Systems    []string
	Others     []string // systems that are measured only if -systems names them
	Conns      int      // connections to other systems; 0 means 4
	Kills      int
	KillTarget string            // what is killed: "each system's leader"
	Quick      map[string]string // values of flags with -quick, unless they are set
	QuickHelp  string            // further effects of -quick
}

// Parse parses args. The benchmark has defined its own flags in flags.
func Parse(flags *flag.FlagSet, d Defaults, args []string) (*Options, error) {
	var o Options
	var only, systems string
	flags.StringVar(&only, "only", "", "measure only metrics whose names match this `regexp`")
	flags.StringVar(&systems, "systems", strings.Join(d.Systems, ","), "comma-separated `list` of systems to measure")
	flags.DurationVar(&o.Window, "time", 5*time.Second, "duration of each measurement, after a warm-up of a fifth of it")
	flags.IntVar(&o.Rounds, "rounds", 3, "number of rounds, of which the median is reported")
	flags.IntVar(&o.Kills, "kills", d.Kills, "number of times that "+d.KillTarget+" is killed")
	flags.IntVar(&o.Conns, "conns", cmp.Or(d.Conns, 4), "connections to each server that callers of other systems share")
	flags.StringVar(&o.Dir, "dir", os.TempDir(), "`directory` in which to create the temporary directory with all state")
	flags.BoolVar(&o.Keep, "keep", false, "keep the temporary directory")
	flags.StringVar(&o.Profile, "profile", "", "write CPU profiles of all load generators to this existing `directory`")
	flags.BoolVar(&o.Quick, "quick", false, "smoke test with "+d.QuickHelp)
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	if o.Quick {
		applyQuick(flags, d.Quick)
	}
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if o.Window <= 0 || o.Rounds < 1 || o.Kills < 0 || o.Conns < 1 {
		return nil, errors.New("-time, -rounds and -conns must be positive, -kills must not be negative")
	}
	o.Warmup = o.Window / 5
	for system := range strings.SplitSeq(systems, ",") {
		if known := slices.Concat(d.Systems, d.Others); !slices.Contains(known, system) {
			return nil, fmt.Errorf("-systems: unknown system %q, want some of %s", system, strings.Join(known, ", "))
		}
		o.Systems = append(o.Systems, system)
	}
	if only != "" {
		var err error
		if o.Only, err = regexp.Compile(only); err != nil {
			return nil, fmt.Errorf("-only: %w", err)
		}
	}
	return &o, nil
}

// IdleWindow returns how long to measure the CPU time of idle processes. A short window would
// miss periodic work.
func (o *Options) IdleWindow() time.Duration {
	if o.Quick {
		return 2 * o.Window
	}
	return max(2*o.Window, 5*time.Second)
}

// applyQuick sets flags that were not given.
func applyQuick(flags *flag.FlagSet, values map[string]string) {
	given := make(map[string]bool)
	flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
	for name, value := range values {
		if !given[name] {
			flags.Set(name, value)
		}
	}
}

// Main is the main function of the benchmark with this name. It runs child in a child process, and
// otherwise measure, whose context ends with SIGINT or SIGTERM.
func Main(name string, child func() error, measure func(ctx context.Context, args []string) error) {
	var err error
	if IsChild() {
		err = child()
	} else {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		err = measure(ctx, os.Args[1:])
	}
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintf(os.Stderr, "bench/%s: %v\n", name, err)
		os.Exit(1)
	}
}

// Run calls measure with a new temporary directory and a supervisor. Afterwards it kills all
// children and removes the directory, unless measure has failed or o.Keep is set.
func (o *Options) Run(ctx context.Context, name string, measure func(dir string, f *Supervisor) error) (err error) {
	dir, err := os.MkdirTemp(o.Dir, "kith-bench-"+name+"-")
	if err != nil {
		return err
	}
	logs := filepath.Join(dir, "logs")
	if err := os.Mkdir(logs, 0o700); err != nil {
		return err
	}
	supervisor := NewSupervisor(logs)
	defer func() {
		supervisor.KillAll()
		if o.Keep || err != nil && ctx.Err() == nil {
			fmt.Fprintln(os.Stderr, "state and logs:", dir)
			return
		}
		os.RemoveAll(dir)
	}()
	// Killing the children makes measure return, whatever it is waiting for.
	defer context.AfterFunc(ctx, supervisor.KillAll)()
	if err := measure(dir, supervisor); ctx.Err() != nil {
		return errors.New("interrupted")
	} else {
		return err
	}
}

// Progress prints to standard error. Standard output contains only the report.
func Progress(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
