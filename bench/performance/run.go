package main

import (
	"bytes"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// runner builds and runs suites.
type runner struct {
	root string // of the repository, absolute
	// long and smoke select the flags of the suites.
	long, smoke bool
}

// path returns a file in the directory of the binaries and of the latest output.
func (r runner) path(name string) string { return filepath.Join(r.root, "bin", "performance", name) }

// command returns a command that runs in the bench directory, without cgo. The end of ctx interrupts
// it, so that a suite stops its servers and prints the figures that it has.
func (r runner) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = filepath.Join(r.root, "bench")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 20 * time.Second
	return cmd
}

// build builds the binaries of a suite.
func (r runner) build(ctx context.Context, s suite) error {
	args := []string{"build"}
	if s.test {
		args = []string{"test", "-c", "-vet=off"}
	}
	args = append(args, "-buildvcs=false", "-o", r.path(s.name), s.source())
	if err := r.command(ctx, "go", args...).Run(); err != nil {
		return fmt.Errorf("build: %w", err)
	}

	if s.needsCgo {
		cmd := r.command(ctx, "go", "build", "-buildvcs=false", "-o", r.path(s.name+"-cgo"), s.source())
		cmd.Env = append(cmd.Env, "CGO_ENABLED=1")
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("build with cgo: %w", err)
		}
	}
	if s.needsBaseline {
		return r.buildBaseline(ctx, s)
	}
	return nil
}

// commit names the source. Changes of documents and results, which a run makes, do not count.
func (r runner) commit(ctx context.Context) (string, error) {
	hash, err := r.command(ctx, "git", "rev-parse", "--short", "HEAD").Output()
	if err != nil {
		return "", fmt.Errorf("git rev-parse: %w", err)
	}
	changes, err := r.command(ctx, "git", "status", "--porcelain", "--", ":/*.go", ":/*go.mod").Output()
	if err != nil {
		return "", fmt.Errorf("git status: %w", err)
	}

	commit := strings.TrimSpace(string(hash))
	if len(changes) > 0 {
		commit += " with uncommitted changes"
	}
	return commit, nil
}

// describeBuild returns the version of Go and the settings that are recorded in a binary.
func describeBuild(binary string) (string, error) {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return "", err
	}

	settings := make(map[string]string)
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	return fmt.Sprintf("%s, %s/%s, CGO_ENABLED=%s",
		info.GoVersion, settings["GOOS"], settings["GOARCH"], settings["CGO_ENABLED"]), nil
}

// measure runs a suite that has been built from commit, and stores its result.
func (r runner) measure(ctx context.Context, s suite, commit string) error {
	build, err := describeBuild(r.path(s.name))
	if err != nil {
		return err
	}
	machine, err := harness.Machine(os.TempDir())
	if err != nil {
		return err
	}

	settings, limit := s.short, s.limit
	switch {
	case r.long:
		settings, limit = s.long, longLimit
	case r.smoke:
		settings, limit = s.smoke, longLimit
	}
	args := slices.Concat(strings.Fields(settings), s.selection)
	if s.needsCgo {
		args = append(args, "-cgo", r.path(s.name+"-cgo"))
	}
	if s.needsBaseline {
		args = append(args, "-against", r.path(s.name+"-baseline"))
	}

	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not finished after %v", limit))
	defer cancel()
	output, failed := r.command(ctx, r.path(s.name), args...).Output()
	if failed != nil && ctx.Err() != nil {
		failed = context.Cause(ctx)
	}

	var text bytes.Buffer
	fmt.Fprintf(&text, "commit: %s\nbuild: %s\nmachine: %s\n", commit, build, machine)
	fmt.Fprintf(&text, "date: %s\nsettings: %s\n", time.Now().UTC().Format("January 2006"), settings)
	return r.store(s.name, text.String(), string(output), failed)
}

// store keeps the output of a suite, which has ended with the error failed or with nil. It returns
// an error unless the result is complete. An incomplete result replaces no result with more figures.
func (r runner) store(suite, header, output string, failed error) error {
	fresh, malformed := parseResult(output)
	failed = errors.Join(failed, malformed)
	if missing := fresh.missing(suite); failed == nil && len(missing) > 0 {
		failed = fmt.Errorf("%d figures are missing, such as %q", len(missing), missing[0])
	}

	status := complete
	if failed != nil {
		status = "incomplete"
	}
	text := []byte(header + "status: " + status + "\n\n" + output)
	if err := writeFile(r.path(suite+".txt"), text); err != nil {
		return errors.Join(failed, err)
	}
	if r.smoke {
		return failed
	}

	if failed != nil {
		old, err := loadResult(r.root, suite)
		if err != nil || len(fresh.figures) == 0 || len(fresh.figures) < len(old.figures) {
			return errors.Join(failed, err)
		}
	}
	return errors.Join(failed, writeFile(resultPath(r.root, suite), text))
}

func writeFile(path string, text []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o644)
}
