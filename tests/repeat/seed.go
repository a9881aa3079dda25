package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"time"
)

// result is the outcome of one seed.
type result struct {
	seed   uint64
	output string
	took   time.Duration
	err    error
}

// historyEnd matches the runtime's line at the end of the bubble, or the first line of a crash.
// Real durations and addresses follow.
var historyEnd = regexp.MustCompile(`(?m)^(end of schedule |panic: |fatal error: ).*`)

// history returns the part of the output that the seed determines.
func (r result) history() string {
	if at := historyEnd.FindStringIndex(r.output); at != nil {
		return r.output[:at[1]]
	}
	return r.output
}

func (r result) hash() string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(r.history()))) }

// compare returns an error with the first line in which two histories differ.
func (r result) compare(other result) error {
	if r.history() == other.history() {
		return nil
	}

	a, b := strings.Split(r.history(), "\n"), strings.Split(other.history(), "\n")
	i := 0
	for i < min(len(a), len(b))-1 && a[i] == b[i] {
		i++
	}
	return fmt.Errorf("two runs differ in line %d:\n%s\n%s", i+1, a[i], b[i])
}

// commandFor returns the command that repeats a seed.
func (r *runner) commandFor(s suite, seed uint64) string {
	flags := "-v"
	if r.twice {
		flags += " -twice"
	}
	if r.mutation != "" {
		flags += " -mutation " + r.mutation
	}
	return fmt.Sprintf("go run ./tests/repeat %s %s:%d", flags, s.name, seed)
}

func (r *runner) runSeed(ctx context.Context, s suite, seed uint64) result {
	res := r.execute(ctx, s, seed, "GOGC=400")
	if r.twice && r.overlay != "" {
		// The garbage collector runs at other moments, which must not matter.
		res.err = errors.Join(res.err, res.compare(r.execute(ctx, s, seed, "GOGC=300")))
	}
	return res
}

// execute runs a seed in a new process, so that nothing of earlier seeds can change it.
func (r *runner) execute(ctx context.Context, s suite, seed uint64, gcSetting string) result {
	dir, err := os.MkdirTemp(r.dir, "seed")
	if err != nil {
		return result{seed: seed, err: err}
	}
	defer os.RemoveAll(dir)

	// Paths get into logs and messages, so the process knows its directory by a constant name.
	alias := "."
	if runtime.GOOS == "linux" {
		alias = "/proc/self/cwd"
	}

	args := append(s.args(seed), "-test.timeout="+r.hang.String(), "-test.artifacts", "-test.outputdir="+alias)
	cmd := exec.CommandContext(ctx, r.binary(s), args...)
	cmd.Dir = dir
	cmd.Env = []string{
		"GOMAXPROCS=1", gcSetting, "TZ=UTC",
		"PWD=" + alias, "HOME=" + alias, "TMPDIR=" + alias,
		"KITH_MUTATION=" + r.mutation,
		"REPEAT_COMMAND=" + r.commandFor(s, seed),
		fmt.Sprint("REPEAT_SEED=", seed),
	}

	output, err := cmd.CombinedOutput()
	res := result{seed: seed, output: string(output), err: err}
	if state := cmd.ProcessState; state != nil {
		res.took = state.UserTime() + state.SystemTime()
	}
	if err == nil && !strings.Contains(res.output, "--- PASS: "+s.test) {
		res.err = fmt.Errorf("%s has not run", s.test)
	}
	if res.err != nil && ctx.Err() == nil {
		kept := filepath.Join(r.artifacts, fmt.Sprint(s.name, "-", seed))
		res.err = errors.Join(fmt.Errorf("%w; the log and the files are in %s", res.err, kept), keep(kept, dir, output))
	}
	return res
}

// keep replaces the directory kept by a copy of dir, and adds the log.
func keep(kept, dir string, log []byte) error {
	return errors.Join(
		os.RemoveAll(kept),
		os.CopyFS(kept, os.DirFS(dir)),
		os.WriteFile(filepath.Join(kept, "log.txt"), log, 0o644),
	)
}
