package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/process"
)

// leftOutFile lists the long tests that the last quick run has skipped.
const leftOutFile = "bin/left-out.txt"

// packageLimit is generous, for slow machines. [watch] finds a hang much earlier.
const packageLimit = "-timeout=40m"

// slowest are the packages that start first, so that none of them runs alone at the end.
var slowest = []string{
	"tests/cluster", "cmd/kith", "internal/mutation", "tests/install", "tests/e2e", "httpapi",
	"gateway/redis", "tests/docs", "transport/enginetest", "gateway/unixsocket",
}

// simulations are the packages whose long tests would take a quarter of an hour with the race
// detector. Their short tests have it, and so do a few seeds of "make faults".
var simulations = []string{"tests/cluster", "shard", "cron"}

// quick runs the short tests of the root module, without the race detector. A package has
// r.hang for all of its tests.
func (r runner) quick(patterns []string) error {
	packages, err := list(patterns)
	if err != nil {
		return err
	}

	j := job{cached: true, args: []string{"-short", fmt.Sprint("-timeout=", r.hang), parallel()}}
	left, err := r.run(j.with(packages...))

	r.report.skip(long.Reason, "the engine libzmq")
	r.report.skip(long.Reason, "the race detector")
	if len(r.modules) > 0 {
		r.report.skip(long.Reason, "the modules "+strings.Join(r.modules, ", "))
	}
	r.report.skip(long.Reason, fmt.Sprintf("%d tests that are long or need other programs; %s names them", len(left), leftOutFile))
	return errors.Join(err, writeLeftOut(left))
}

func writeLeftOut(tests []test) error {
	var lines []string
	for _, t := range tests {
		lines = append(lines, t.String()+"\n")
	}
	slices.Sort(lines)

	if err := os.MkdirAll(filepath.Dir(leftOutFile), 0o755); err != nil {
		return err
	}
	return os.WriteFile(leftOutFile, []byte(strings.Join(lines, "")), 0o644)
}

// all runs every test of the packages and of the further modules.
func (r runner) all(patterns []string) error {
	packages, err := list(patterns)
	if err != nil {
		return err
	}

	plain := job{args: []string{packageLimit, parallel()}}
	race := plain.with("-race")
	if exec.Command("go", "list", "-race", "runtime/race").Run() != nil {
		r.report.skip("the race detector needs cgo: apt-get install gcc libc6-dev", "all tests ran without it")
		race = plain
	}

	if hasLibzmq() {
		race = race.with("-tags=libzmq")
	} else {
		r.report.skip("libzmq is missing: apt-get install pkg-config libzmq3-dev", "transport/zmq")
	}
	if os.Getenv("CI") == "true" && len(r.report.skipped) > 0 {
		return fmt.Errorf("CI=true forbids skipping: %s", strings.Join(slices.Sorted(maps.Keys(r.report.skipped)), "; "))
	}

	var jobs []job
	_, packages = partition(packages, r.except)
	simulated, others := partition(packages, simulations)
	if len(others) > 0 {
		jobs = append(jobs, race.with(others...))
	}
	for _, module := range r.modules {
		if !slices.Contains(r.except, module) {
			jobs = append(jobs, job{dir: module, args: race.args}.with("./..."))
		}
	}

	if len(simulated) > 0 {
		err = r.shortThenLong(race.with(simulated...), plain.with(simulated...))
	}
	for _, j := range jobs {
		_, failure := r.run(j)
		err = errors.Join(err, failure)
	}
	return err
}

// shortThenLong runs first without the long tests, and second with only those.
func (r runner) shortThenLong(first, second job) error {
	first.env = []string{long.Variable + "="}
	left, firstErr := r.run(first)
	if len(left) == 0 {
		return firstErr
	}

	var names []string
	for _, t := range left {
		names = append(names, t.name)
	}
	_, err := r.run(second.with("-run=^(" + strings.Join(names, "|") + ")$"))
	return errors.Join(firstErr, err)
}

// list returns the import paths of the packages that match the patterns, the slowest first.
func list(patterns []string) ([]string, error) {
	if len(patterns) == 0 {
		return nil, nil
	}

	out, err := process.Try(exec.Command("go", append([]string{"list", "-e"}, patterns...)...))
	return slices.Concat(partition(strings.Fields(out), slowest)), err
}

// partition returns the packages that are in dirs, in the order of dirs, and the others.
func partition(packages, dirs []string) (named, others []string) {
	others = slices.Clone(packages)
	for _, dir := range dirs {
		if i := slices.Index(others, rootModule+"/"+dir); i >= 0 {
			named = append(named, others[i])
			others = slices.Delete(others, i, i+1)
		}
	}
	return named, others
}

// parallel returns the flag for one package more than there are processors: many tests wait.
func parallel() string { return fmt.Sprint("-p=", runtime.GOMAXPROCS(0)+1) }

func hasLibzmq() bool { return exec.Command("pkg-config", "--exists", "libzmq").Run() == nil }
