// Run calls go test, and ends by naming what was skipped and what has failed. The Makefile calls it
// from the root of the repository.
//
//	run quick PACKAGE...         the short tests, which need only Go; reuses earlier results
//	run listed FILE              the tests that a file lists, also long ones; reuses earlier results
//	run all [PACKAGE...]         all tests, also of -modules; the short ones with the race detector
//	run in DIR ARG...            go test with these arguments, in that module
//	run explore COMMIT SUITE...  the costly tests and new seeds that the changes since COMMIT can affect, within -for
//	run affected FILE...         prints the directories of the packages that a change of these files can affect
//	run watch BINARY ARG...      a test binary, until it hangs; for go test -exec
//
// A test that hangs fails after -hang, which is HANG in the Makefile, by default ten minutes. That
// watch disables Go's cache of results. So the short tests of "make test" and the listed tests have
// 40 minutes for each package instead.
//
// With CI=true, "all" fails without the race detector or libzmq.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"time"
)

func main() {
	modules := flag.String("modules", "", "the directories of further modules, separated by spaces")
	except := flag.String("except", "", `the directories of packages and modules that "all" leaves out, separated by commas`)
	race := flag.Bool("race", false, `"all" uses the race detector for long tests too, and leaves out the simulations`)
	brief := flag.Bool("brief", false, `leave out costly tests; "all" uses the race detector only for libraries that import sync`)
	rest := flag.Bool("rest", false, `"all" leaves out the tests of packages that a brief run does in the same way`)
	hang := flag.Duration("hang", 10*time.Minute, "abort a package in which no test starts or ends for this long")
	limit := flag.Duration("for", 10*time.Minute, `the time for "explore"`)
	flag.Parse()

	r := runner{
		report:  newReport(os.Stdout),
		modules: strings.Fields(*modules),
		except:  strings.Split(*except, ","),
		race:    *race,
		brief:   *brief,
		rest:    *rest,
		hang:    *hang,
		limit:   *limit,
	}
	if err := r.command(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

func (r runner) command(args []string) (err error) {
	if len(args) == 0 || len(args) < 2 && args[0] != "all" {
		return errors.New(`too few arguments; see "go doc ./tests/run"`)
	}

	if r.brief && r.rest {
		return errors.New("-brief and -rest together would leave out all long tests")
	}

	switch args[0] {
	case "quick":
		return r.quick(args[1:])
	case "listed":
		err = r.listed(args[1])
	case "all":
		err = r.all(args[1:])
	case "in":
		_, err = r.run(job{dir: args[1], args: args[2:]})
	case "explore":
		err = r.explore(args[1], args[2:])
	case "affected":
		dirs, err := affectedBy(args[1:])
		fmt.Fprintln(r.report.out, strings.Join(dirs, "\n"))
		return err
	case "watch":
		return watch(r.hang, args[1], args[2:])
	default:
		return fmt.Errorf(`unknown command %q; see "go doc ./tests/run"`, args[0])
	}

	r.report.summarize()
	return err
}
