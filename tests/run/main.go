// Run runs the tests of all modules, and ends by naming those that it skipped. "make test" and
// "make test-all" call it from the root of the repository.
//
//	run [-long] [-modules "DIR..."] PACKAGE...
//
// Without -long it leaves out the tests that call long.Test, and records them in
// bin/long-tests.json. With -long it runs exactly those, so that the two runs together run each
// test once. With CI=true, a missing race detector or libzmq is a failure.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/testutil/long"
)

const longTestsFile = "bin/long-tests.json"

// A job is one call of go test.
type job struct {
	// Module is the directory in which it runs.
	Module string
	// NoCgo turns off cgo, and with it the race detector.
	NoCgo bool
	// NoRace turns off only the race detector.
	NoRace   bool
	Packages []string
	// Tests are the names of the tests to run; nil means all.
	Tests []string
}

func main() {
	onlyLong := flag.Bool("long", false, "run the tests that the last run without -long has left out")
	modules := flag.String("modules", "", "the directories of further modules, separated by spaces")
	flag.Parse()

	if err := run(*onlyLong, strings.Fields(*modules), flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

func run(onlyLong bool, modules, packages []string) error {
	r := newReport(os.Stdout)
	jobs := []job{{Module: ".", Packages: packages}}
	for _, module := range modules {
		jobs = append(jobs, job{Module: module, Packages: []string{"./..."}})
	}

	race := exec.Command("go", "list", "-race", "runtime/race").Run() == nil
	if !race {
		r.skip("the race detector needs cgo: apt-get install gcc libc6-dev", "all tests ran without it")
	}
	// With the race detector, the disk thread makes ordinary system calls.
	jobs = append(jobs, job{Module: ".", NoRace: true, Packages: []string{"./internal/storage/disk"}})
	if exec.Command("pkg-config", "--exists", "libzmq").Run() != nil {
		r.skip("libzmq is missing: apt-get install pkg-config libzmq3-dev", "transport/zmq")
		// Without cgo, the tests of the other engines do not need it.
		jobs = append(jobs, job{Module: ".", NoCgo: true, Packages: []string{"./transport/enginetest"}})
	}
	if os.Getenv("CI") == "true" && len(r.skipped) > 0 {
		return fmt.Errorf("CI=true forbids skipping: %s", strings.Join(slices.Sorted(maps.Keys(r.skipped)), "; "))
	}

	if onlyLong {
		var err error
		if jobs, err = loadJobs(); err != nil {
			return err
		}
		jobs = splitSimulations(jobs)
	}

	var errs []error
	var later []job
	for _, j := range jobs {
		left, err := j.run(r, race)
		errs = append(errs, err)
		if len(left.Tests) > 0 {
			later = append(later, left)
		}
	}
	if !onlyLong {
		errs = append(errs, saveJobs(later))
	}

	r.summarize()
	return errors.Join(errs...)
}

// splitSimulations moves the packages whose long tests simulate large clusters into a job without the
// race detector, with which they would take a quarter of an hour. Their short tests have it, and so do a
// few seeds of "make faults".
func splitSimulations(jobs []job) []job {
	isSimulation := func(pkg string) bool {
		_, name, _ := strings.Cut(pkg, "/kith/")
		return slices.Contains([]string{"tests/cluster", "shard", "cron"}, name)
	}

	var all []job
	for _, j := range jobs {
		simulations := j
		simulations.NoRace = true
		simulations.Packages = slices.DeleteFunc(slices.Clone(j.Packages), func(pkg string) bool { return !isSimulation(pkg) })
		j.Packages = slices.DeleteFunc(j.Packages, isSimulation)
		all = append(all, simulations, j)
	}
	return slices.DeleteFunc(all, func(j job) bool { return len(j.Packages) == 0 })
}

// run blocks until go test has ended. It returns a job for the long tests that it has left out.
func (j job) run(r *report, race bool) (left job, err error) {
	// "make lint" runs go vet.
	args, skipLong := []string{"test", "-json", "-vet=off", "-timeout=15m"}, "1"
	if j.Tests != nil {
		args, skipLong = append(args, "-timeout=40m", "-run=^("+strings.Join(j.Tests, "|")+")$"), ""
		// Many long tests wait for real processes, and would leave a processor idle.
		args = append(args, fmt.Sprint("-p=", runtime.GOMAXPROCS(0)+1))
	}
	if race && !j.NoCgo && !j.NoRace {
		args = append(args, "-race")
	}
	if j.Module != "." || os.Getenv("CI") == "true" {
		// The test cache does not notice changes of files outside the module, and CI runs every test.
		args = append(args, "-count=1")
	}

	cmd := exec.Command("go", append(args, j.Packages...)...)
	cmd.Dir, cmd.Stderr = j.Module, os.Stderr
	cmd.Env = append(os.Environ(), long.SkipVariable+"="+skipLong)
	if os.Getenv("GORACE") == "" {
		cmd.Env = append(cmd.Env, "GORACE=atexit_sleep_ms=0") // by default a second for each process
	}
	if j.NoCgo {
		cmd.Env = append(cmd.Env, "CGO_ENABLED=0")
	}
	events, err := cmd.StdoutPipe()
	if err != nil {
		return job{}, err
	}
	if err := cmd.Start(); err != nil {
		return job{}, err
	}

	left = job{Module: j.Module, NoCgo: j.NoCgo, NoRace: j.NoRace}
	left.Packages, left.Tests, err = r.read(events)
	if err != nil {
		cmd.Process.Kill()
	}
	if err := errors.Join(err, cmd.Wait()); err != nil {
		return left, fmt.Errorf("go test in %s: %w", j.Module, err)
	}
	return left, nil
}

func saveJobs(jobs []job) error {
	data, err := json.MarshalIndent(jobs, "", "\t")
	if err != nil {
		return err
	}
	return os.WriteFile(longTestsFile, data, 0o644)
}

func loadJobs() (jobs []job, err error) {
	data, err := os.ReadFile(longTestsFile)
	if err != nil {
		return nil, fmt.Errorf(`%w; "make test" writes it`, err)
	}

	err = json.Unmarshal(data, &jobs)
	return jobs, err
}
