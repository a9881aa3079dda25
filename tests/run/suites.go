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

// leftOutFile lists the tests that the last quick run has skipped.
const leftOutFile = "bin/left-out.txt"

// packageLimit is generous, for slow machines. [watch] finds a hang much earlier, except in cached jobs.
const packageLimit = "-timeout=40m"

// slowest are the packages that start first, so that none of them runs alone at the end.
var slowest = []string{
	"httpapi", "cmd/kith", "gateway/redis", "tests/docs", "tests/e2e", "tests/faults", "tests/impatient",
	"internal/mutation", "tests/install", "transport/enginetest", "gateway/unixsocket",
	"tests/cluster/discovery", "tests/cluster/observers", "tests/cluster/api",
	"tests/cluster/setup", "tests/cluster/operations", "tests/cluster/consensus", "shard", "forward",
}

// simulations are the packages whose long tests never have the race detector, because they would take
// a quarter of an hour. A few seeds in CI have it, "make test-impatient", and their short
// tests unless the run is brief.
var simulations = []string{
	"tests/cluster/discovery", "tests/cluster/observers", "tests/cluster/api",
	"tests/cluster/setup", "tests/cluster/operations", "tests/cluster/consensus",
	"tests/faults", "tests/impatient", "shard", "cron",
}

// withLibzmq are the packages whose tests need cgo. They share the build of the race detector.
var withLibzmq = []string{"transport/enginetest", "transport/zmq"}

// quick runs the short tests of the root module, without the race detector.
func (r runner) quick(patterns []string) error {
	packages, err := list(patterns)
	if err != nil {
		return err
	}

	left, err := r.run(quickJob().with(packages...))

	var lines []string
	for _, t := range left {
		lines = append(lines, t.String()+"\n")
	}
	for reason, tests := range r.report.skipped {
		for _, name := range tests {
			lines = append(lines, name+": "+reason+"\n")
		}
	}

	fmt.Fprintf(r.report.out, "\n%s names the skipped tests. \"make test-all\" adds the long tests, the race detector, libzmq and the other modules.\n", leftOutFile)
	r.report.printFailed()
	fmt.Fprintf(r.report.out, "%d passed, %d failed, %d skipped\n", r.report.passed, len(r.report.failed), len(lines))
	return errors.Join(err, writeLeftOut(lines))
}

func quickJob() job {
	return job{cached: true, args: []string{"-short", packageLimit, parallel(3)}}
}

func writeLeftOut(lines []string) error {
	slices.Sort(lines)

	if err := os.MkdirAll(filepath.Dir(leftOutFile), 0o755); err != nil {
		return err
	}
	return os.WriteFile(leftOutFile, []byte(strings.Join(lines, "")), 0o644)
}

// all runs every test of the packages and of the further modules. The long tests of the packages run
// without the race detector, unless r.race is set. The modules have it throughout, which saves a build.
func (r runner) all(patterns []string) error {
	packages, err := list(patterns)
	if err != nil {
		return err
	}

	// "make test" builds without cgo. An empty value lets go look for a C compiler. With -trimpath, each
	// module would compile kith again, under the version that it requires.
	plain := job{env: []string{"CGO_ENABLED=0"}, args: []string{packageLimit, parallel(1)}}
	race := job{env: []string{"CGO_ENABLED="}, args: plain.args}.with("-race", "-trimpath=false")
	probe := exec.Command("go", "list", "-race", "runtime/race")
	if probe.Env = append(os.Environ(), race.env...); probe.Run() != nil {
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
	whole, split := partition(packages, withLibzmq)
	if r.race {
		_, whole = partition(packages, simulations)
		split = nil
	}
	if len(whole) > 0 {
		j := race.with(whole...)
		if r.rest {
			skip, err := skipRaced(whole)
			if err != nil {
				return err
			}
			j = j.with(skip)
		}
		jobs = append(jobs, j)
	}
	for _, module := range r.modules {
		if !slices.Contains(r.except, module) {
			jobs = append(jobs, job{dir: module, env: race.env, args: race.args}.with("./..."))
		}
	}

	short, err := r.shortJobs(race, split)
	if err != nil {
		return err
	}

	if r.rest {
		skip, err := skipCheap(split)
		if err != nil {
			return err
		}
		plain = plain.with(skip)
	}

	err = r.shortThenLong(short, plain)
	for _, j := range jobs {
		_, failure := r.run(j)
		err = errors.Join(err, failure)
	}
	return err
}

// shortThenLong runs the jobs in short without the long tests, and then later with only those.
func (r runner) shortThenLong(short []job, later job) (err error) {
	var names, packages []string
	for _, j := range short {
		j.env = append(slices.Clip(j.env), long.Variable+"=")
		left, failure := r.run(j)
		err = errors.Join(err, failure)

		for _, t := range left {
			names = append(names, t.name)
			if !slices.Contains(packages, t.pkg) {
				packages = append(packages, t.pkg)
			}
		}
	}
	if len(names) == 0 {
		return err
	}

	packages = slices.Concat(partition(packages, slowest))
	_, failure := r.run(later.with(packages...).with("-run=^(" + strings.Join(names, "|") + ")$"))
	return errors.Join(err, failure)
}

// shortJobs returns the jobs with which "all" runs the short tests of the packages.
func (r runner) shortJobs(race job, packages []string) (jobs []job, err error) {
	if r.brief {
		var others []string
		if packages, others, err = concurrent(packages); err != nil {
			return nil, err
		}
		if len(others) > 0 {
			jobs = append(jobs, quickJob().with(others...)) // cached after "make test"
		}
		race = race.with("-short")
	}

	if len(packages) > 0 {
		jobs = append(jobs, race.with(packages...))
	}
	return jobs, nil
}

// concurrent returns the packages that get the race detector in a brief run, and the others: programs,
// simulations, and libraries that import neither sync nor sync/atomic.
func concurrent(packages []string) (chosen, others []string, err error) {
	const format = `{{if ne .Name "main"}}{{range .Imports}}{{if eq . "sync" "sync/atomic"}}{{$.ImportPath}} {{end}}{{end}}{{end}}`

	others, packages = partition(packages, simulations)
	out, err := process.Try(exec.Command("go", append([]string{"list", "-e", "-f", format}, packages...)...))
	for _, p := range packages {
		if slices.Contains(strings.Fields(out), p) {
			chosen = append(chosen, p)
		} else {
			others = append(others, p)
		}
	}
	return chosen, others, err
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

// parallel returns the flag for that many packages more than there are processors: many tests wait.
// Long tests with real processes bear less company than short ones.
func parallel(more int) string { return fmt.Sprint("-p=", runtime.GOMAXPROCS(0)+more) }

func hasLibzmq() bool { return exec.Command("pkg-config", "--exists", "libzmq").Run() == nil }
