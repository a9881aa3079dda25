package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// The release that runs as the system "baseline".
const (
	baselineName   = "kith 0.8.0"
	baselineCommit = "143fa573"
)

// buildBaseline builds the current source of a suite with the library of the baseline. That needs the
// git history.
func (r runner) buildBaseline(ctx context.Context, s suite) error {
	tree := r.path("baseline")
	if err := os.RemoveAll(tree); err != nil {
		return err
	}
	defer os.RemoveAll(tree)

	bench, archive := filepath.Join(tree, "bench"), filepath.Join(tree, "source.tar")
	for _, dir := range []string{"bench", "internal/base"} { // the baseline has its helpers elsewhere
		if err := os.CopyFS(filepath.Join(tree, dir), os.DirFS(filepath.Join(r.root, dir))); err != nil {
			return err
		}
	}
	for _, args := range [][]string{
		{"git", "-C", r.root, "archive", "--output", archive, baselineCommit, ":!bench"},
		{"tar", "-C", tree, "-xf", archive},
		{"go", "-C", bench, "build", "-tags=baseline", "-buildvcs=false", "-o", r.path(s.name + "-baseline"), s.source()},
	} {
		if err := r.command(ctx, args[0], args[1:]...).Run(); err != nil {
			return fmt.Errorf("build with %s: %s: %w", baselineName, args[0], err)
		}
	}
	return nil
}
