package process

import (
	"context"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/kith-go/kith/internal/testutil/wait"
)

// Start is [Launch] for a test. It fails the test if cmd does not start. At the end of the test, a
// process that still runs is killed with its group. If the test has failed, the collected output is
// logged.
func Start(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := Launch(cmd)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		if p.Running() {
			p.KillGroup()
		}
		if !p.EndsWithin(wait.Patience) {
			t.Errorf("%s was killed, but it or one of its children still runs", p)
		}
		if t.Failed() {
			t.Logf("%s\nout: %s\nerr: %s", p, &p.Stdout, &p.Stderr)
		}
	})
	return p
}

// Run is [Try] for a test. It fails the test if cmd fails.
func Run(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	out, err := Try(cmd)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// AwaitLine returns the first line of p.Stdout that contains text. It ends the test if the process
// ends without such a line, or after [wait.Patience].
func (p *Process) AwaitLine(t testing.TB, text string) (line string) {
	t.Helper()
	wait.Until(t, p.String()+" prints "+text, func() bool {
		ended := !p.Running() // checked first, so that no line is missed
		lines := p.Stdout.Lines()

		i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, text) })
		if i >= 0 {
			line = lines[i]
		} else if ended {
			t.Fatalf("%s has ended without printing %q: %v", p, text, p.err)
		}
		return i >= 0
	})
	return line
}

// AwaitExit returns the [Process.ExitCode]. After [wait.Patience] it aborts the process, and ends
// the test.
func (p *Process) AwaitExit(t testing.TB) int {
	t.Helper()
	if !p.EndsWithin(wait.Patience) {
		p.Abort()
		t.Fatalf("%s has not ended within %v", p, wait.Patience)
	}
	return p.ExitCode()
}

// Churn runs up to n short processes in the background, one after another, until the test ends. While
// such a process starts, it has copies of all files and sockets of the test. The returned context
// ends after the last process.
func Churn(t testing.TB, n int) context.Context {
	ctx, done := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	t.Cleanup(starting.Wait)

	starting.Go(func() {
		defer done()
		for i := 0; i < n && ctx.Err() == nil; i++ {
			if _, err := Try(Self("-test.run=^$")); err != nil {
				t.Error(err)
				return
			}
		}
	})
	return ctx
}
