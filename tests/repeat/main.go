// Repeat runs seeds of the random tests so that each one repeats exactly. Call it from the root of
// the repository.
//
//	go run ./tests/repeat faults:1-100 shards:1-20 requests:1-5 stops:1-20 late:1-20 operator:1-100
//	go run ./tests/repeat containment:1-3000 expect:1-100
//	go run ./tests/repeat -for 10m faults late # new seeds, five minutes of each
//	go run ./tests/repeat -v faults:7          # one seed, with all logs
//	go run ./tests/repeat -twice operator:1-5  # fails unless both runs have the same hash
//	go run ./tests/repeat -twice memory:1      # tests the patches themselves
//
// A batch fails if a seed breaks a promise, or if too many seeds have a counted miss; see limits.go.
//
// Repeat builds the tests with a patched copy of Go's standard library. There the seed chooses the next
// goroutine, the case of a select, the order of timers and maps, and all random numbers, even those
// of crypto/rand. Each seed has a process, an environment and a directory of its own. Its hash
// covers all logs, and the time of each scheduling decision.
//
// A seed repeats with the same source, release of Go and kind of processor. Outside Linux, the path
// of its directory can change a run. A test must use a single synctest bubble, and no real sockets.
// Goroutines switch only where they block or yield, so data races need the race detector.
// You can add println or t.Log calls, and get the same run.
//
// The first build takes two minutes. If the patches do not fit the installed Go, Repeat says so and
// uses Go's own scheduler. There, as under "go test", a seed decides only the setup and the random
// numbers of faults and clients.
//
// The flag -mutation NAME switches on a deliberate bug of internal/mutation.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	r := &runner{out: os.Stdout, artifacts: "bin/_artifacts"}
	flag.BoolVar(&r.verbose, "v", false, "print all logs")
	flag.BoolVar(&r.twice, "twice", false, "run each seed twice, and compare the hashes")
	flag.StringVar(&r.mutation, "mutation", "", "switch on this `bug` of internal/mutation")
	flag.IntVar(&r.parallel, "p", runtime.GOMAXPROCS(0), "run `n` seeds at a time")
	flag.DurationVar(&r.hang, "hang", 10*time.Minute, "abort a seed that takes this long")
	flag.DurationVar(&r.limit, "for", 0, "divide this time among the batches, and draw new seeds for those that name none")
	flag.StringVar(&r.only, "in", "", "leave out the suites whose `directories` are not among these, separated by commas")
	flag.Parse()

	if err := r.command(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

func (r *runner) command(args []string) error {
	if len(args) == 0 || r.parallel < 1 {
		return errors.New(`nothing to run; see "go doc ./tests/repeat"`)
	}

	var fresh uint64
	if r.limit > 0 {
		fresh = 1 + rand.Uint64N(1e12)
	}

	var batches []batch
	for _, arg := range args {
		b, err := parseBatch(arg, fresh)
		if err != nil {
			return err
		}
		if r.only == "" || slices.Contains(strings.Split(r.only, ","), path.Clean(b.pkg)) {
			batches = append(batches, b)
		}
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return r.run(ctx, batches)
}
