package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintf(os.Stderr, "bench/performance: %v\n", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) (err error) {
	var r runner
	flags := flag.NewFlagSet("performance", flag.ExitOnError)
	flags.BoolVar(&r.long, "long", false, "measure with long windows and more kills")
	flags.BoolVar(&r.smoke, "smoke", false, "only check that each suite prints its figures")
	buildOnly := flags.Bool("build", false, "only build the suites")
	renderOnly := flags.Bool("render", false, "only write the documents, from the stored results")
	flags.Parse(args)
	if flags.NFlag() > 1 {
		return errors.New("-long, -smoke, -build and -render exclude each other")
	}
	selected, err := selectSuites(flags.Args())
	if err != nil {
		return err
	}

	if r.root, err = filepath.Abs(".."); err != nil {
		return err
	}
	if *renderOnly {
		if err := writeDocuments(r.root); err != nil {
			return err
		}
		return printComparison(r.root)
	}
	// Find a wrong directory or a broken marker now, not after the measurements.
	if _, err := generate(r.root); err != nil {
		return err
	}
	commit, err := r.commit(ctx)
	if err != nil {
		return err
	}

	// Build everything first, so that all suites measure the same source.
	built, buildErr := each(ctx, "building", selected, func(s suite) error { return r.build(ctx, s) })
	if *buildOnly {
		return buildErr
	}
	_, err = each(ctx, "measuring", built, func(s suite) error {
		err := r.measure(ctx, s, commit)
		if r.smoke {
			return err
		}
		return errors.Join(err, writeDocuments(r.root))
	})
	if !r.smoke {
		err = errors.Join(err, printComparison(r.root))
	}
	return errors.Join(buildErr, err)
}

// printComparison prints which targets the stored results meet. A miss is not an error.
func printComparison(root string) error {
	all, err := loadResults(root)
	if err != nil {
		return err
	}
	_, err = fmt.Print(all.comparison())
	return err
}

// each calls do for each suite until ctx ends, also after a failure. It returns the suites for which
// do has succeeded, and the errors of the others.
func each(ctx context.Context, doing string, all []suite, do func(suite) error) (succeeded []suite, err error) {
	for _, s := range all {
		if ctx.Err() != nil {
			return succeeded, errors.Join(err, context.Cause(ctx))
		}

		harness.Progress("== %s %s", doing, s.name)
		start := time.Now()
		failed := do(s)
		took := time.Since(start).Round(time.Second)
		if failed != nil {
			harness.Progress("== %s failed after %v: %v", s.name, took, failed)
			err = errors.Join(err, fmt.Errorf("%s: %w; repeat it with: make performance ARGS=%[1]s", s.name, failed))
			continue
		}
		harness.Progress("== %s took %v", s.name, took)
		succeeded = append(succeeded, s)
	}
	return succeeded, err
}

// selectSuites returns the suites with these names, or all if there are no names.
func selectSuites(wanted []string) (selected []suite, err error) {
	if len(wanted) == 0 {
		return suites, nil
	}

	var known []string
	for _, s := range suites {
		known = append(known, s.name)
	}
	for _, name := range wanted {
		i := slices.Index(known, name)
		if i < 0 {
			return nil, fmt.Errorf("unknown suite %q, want some of %v", name, known)
		}
		selected = append(selected, suites[i])
	}
	return selected, nil
}
