package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/testutil/process"
)

// runner builds the tests, and runs their seeds.
type runner struct {
	out       io.Writer
	artifacts string // the directory for the files of failed seeds

	// The flags.
	verbose, twice bool
	mutation       string
	parallel       int
	hang, limit    time.Duration
	only           string

	dir     string // temporary
	overlay string // "" if the patches do not fit
}

// run runs all batches, also after a seed has failed.
func (r *runner) run(ctx context.Context, batches []batch) (err error) {
	end := time.Now().Add(r.limit)
	if r.dir, err = os.MkdirTemp("", "repeat"); err != nil {
		return err
	}
	defer os.RemoveAll(r.dir)

	if r.overlay, err = writeOverlay(r.dir); err != nil {
		fmt.Fprintf(r.out, "--- SKIP: exact repetition; the seeds run once, with Go's own scheduler: %v\n", err)
	}
	for _, b := range batches {
		if err := r.build(b.suite); err != nil {
			return err
		}
	}

	var failures error
	for i, b := range batches {
		share := time.Until(end) / time.Duration(len(batches)-i)
		failures = errors.Join(failures, r.report(b, r.start(ctx, b, time.Now().Add(share))))
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return failures
}

func (r *runner) binary(s suite) string { return filepath.Join(r.dir, path.Base(s.pkg)+".test") }

func (r *runner) build(s suite) error {
	if _, err := os.Stat(r.binary(s)); err == nil {
		return nil
	}

	args := []string{"test", "-c", "-vet=off", "-trimpath", "-overlay=" + r.overlay, "-o", r.binary(s)}
	if r.mutation != "" {
		args = append(args, "-tags=mutation")
	}
	_, err := goCommand(append(args, s.pkg)...)
	return err
}

// goCommand runs go without cgo, so that all machines build the same program.
func goCommand(args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	return process.Try(cmd)
}

// start runs the seeds of b until ctx ends. With the flag -for, it begins only the first seed after end.
// The caller must receive until the channel is closed.
func (r *runner) start(ctx context.Context, b batch, end time.Time) <-chan result {
	results, slots := make(chan result), make(chan struct{}, r.parallel)
	go func() {
		defer close(results)
		var wg sync.WaitGroup
		defer wg.Wait()

		for seed := b.first; seed <= b.last && ctx.Err() == nil; seed++ {
			slots <- struct{}{}
			if r.limit > 0 && seed > b.first && time.Now().After(end) {
				return
			}
			wg.Go(func() {
				if res := r.runSeed(ctx, b.suite, seed); ctx.Err() == nil {
					results <- res
				}
				<-slots
			})
		}
	}()
	return results
}
