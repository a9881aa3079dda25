package mutation_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/mutation/detection"
	"github.com/kith-go/kith/internal/testutil/long"
)

// TestEachBugIsCaught builds the listed tests with the deliberate bugs, and runs each with its bug.
// The ordinary run shows that they pass without one; here the first test of each package shows that
// this build does too.
func TestEachBugIsCaught(t *testing.T) {
	long.Test(t)
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	binaries := make(map[string]string)
	for _, c := range detection.All() {
		if binaries[c.Package] == "" {
			binaries[c.Package] = build(t, root, c.Package)
		}
	}

	sound := make(map[string]bool) // by package
	for _, c := range detection.All() {
		t.Run(string(c.Bug), func(t *testing.T) {
			args := append([]string{"-test.run", c.Run}, c.Args...)
			dir := filepath.Join(root, c.Package)
			if !sound[c.Package] {
				if out, err := execute(t, dir, binaries[c.Package], "", args); err != nil {
					t.Fatalf("%s does not pass without the bug: %v\n%s", c.Run, err, tail(out))
				}
				sound[c.Package] = true
			}

			// A directed test takes seconds. With the bug it may wait forever, which is a failure too.
			if !slices.Equal(c.Args, detection.UntilCaught()) {
				args = append(args, "-test.timeout=90s")
			}
			if err := checkCaught(t, dir, binaries[c.Package], c.Bug, args); err != nil {
				t.Errorf("%s: %v", c.Run, err)
			}
		})
	}
}

var (
	errNotCaught = errors.New("the test does not fail with the bug")
	errControl   = errors.New("the test times out with the bug, but also fails without it")
)

// checkCaught runs a test with the bug, and returns nil if it fails. A slow machine can also cause a
// time-out, so that counts only if a control run without the bug passes within the same limit.
func checkCaught(t *testing.T, dir, binary string, bug mutation.Kind, args []string) error {
	t.Helper()
	out, err := execute(t, dir, binary, bug, args)
	if err == nil || strings.Contains(out, "flag provided but not defined") {
		return fmt.Errorf("%w\n%s", errNotCaught, tail(out))
	}

	if strings.Contains(out, "panic: test timed out") {
		t.Log("timed out with the bug; starting a control run")
		if out, err := execute(t, dir, binary, "", args); err != nil {
			return fmt.Errorf("%w: %w\n%s", errControl, err, tail(out))
		}
	}
	return nil
}

func build(t *testing.T, root, pkg string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "mutation.test")
	cmd := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-tags", "mutation", "-o", binary, pkg)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
	return binary
}

func execute(t *testing.T, dir, binary string, bug mutation.Kind, args []string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "KITH_MUTATION="+string(bug))
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		t.Fatalf("%v took too long\n%s", cmd, tail(string(out)))
	}
	return string(out), err
}

func tail(out string) string {
	const most = 4000
	if len(out) > most {
		return "…" + out[len(out)-most:]
	}
	return out
}
