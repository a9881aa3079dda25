package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
)

// A job is one call of go test.
type job struct {
	dir  string   // of its module; "" is the current one
	env  []string // additional variables
	args []string

	// cached lets go test reuse earlier results. It cannot do that for a binary under [watch].
	cached bool
}

// with returns a copy of j with more arguments.
func (j job) with(args ...string) job {
	j.args = slices.Concat(j.args, args)
	return j
}

// runner runs jobs for one report.
type runner struct {
	report  *report
	modules []string      // the directories of those beside the root module
	except  []string      // the directories of packages and modules that "all" leaves out
	race    bool          // "all" has the race detector throughout, and leaves out the simulations
	brief   bool          // costly tests are left out, and "all" uses the race detector less
	rest    bool          // "all" leaves out the tests of packages that a brief run does in the same way
	hang    time.Duration // the limit of [watch]
	limit   time.Duration // the time for "explore"
}

// run blocks until go test has ended. It returns the long tests that were skipped.
func (r runner) run(j job) (left []test, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}

	// "make lint" runs go vet.
	args := []string{"test", "-json", "-vet=off"}
	if !j.cached {
		args = append(args, "-count=1", fmt.Sprintf(`-exec="%s" -hang=%v watch`, self, r.hang))
	}

	cmd := exec.Command("go", append(args, j.args...)...)
	cmd.Dir, cmd.Stderr = j.dir, os.Stderr
	cmd.Env = slices.Concat(os.Environ(), []string{long.Variable + "=1"}, j.env)
	if r.brief {
		cmd.Env = append(cmd.Env, long.BriefVariable+"=1")
	}
	if os.Getenv("GORACE") == "" {
		cmd.Env = append(cmd.Env, "GORACE=atexit_sleep_ms=0") // by default a second for each process
	}
	events, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	left, err = r.report.read(events)
	if err != nil {
		cmd.Process.Kill()
	}
	if err := errors.Join(err, cmd.Wait()); err != nil {
		return left, fmt.Errorf("go test in %s: %w", cmp.Or(j.dir, "."), err)
	}
	return left, nil
}
