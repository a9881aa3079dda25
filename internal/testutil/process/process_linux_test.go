package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// With the argument "parent", the test binary starts a child, prints its ID and waits for it.
func TestMain(m *testing.M) {
	if !slices.Contains(os.Args, "parent") {
		leak.Main(m)
	}

	child, err := Launch(exec.Command("sleep", "600"))
	if err != nil {
		panic(err)
	}
	fmt.Println(child.PID())
	child.Wait()
}

func shell(script string) *exec.Cmd { return exec.Command("sh", "-c", script) }

// childOf returns the ID of a running process that p prints.
func childOf(t *testing.T, p *Process) int {
	t.Helper()
	pid, err := strconv.Atoi(p.AwaitLine(t, ""))
	if err != nil || !threadsRun(pid) {
		t.Fatalf("the child %d does not run: %v", pid, err)
	}
	return pid
}

func TestOutputAndExitCode(t *testing.T) {
	p := Start(t, shell(`printf 'one\ntwo\nthr'; echo oops >&2; exit 3`))
	if code := p.AwaitExit(t); code != 3 || p.Running() {
		t.Errorf("the code is %d, running: %v", code, p.Running())
	}
	if p.AwaitLine(t, "w") != "two" || !slices.Equal(p.Stdout.Lines(), []string{"one", "two"}) || !p.Stderr.Contains("oops") {
		t.Error("the output is wrong")
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	out, err := Try(shell(`echo result; echo $((6*7)) >&2; exit 3`))
	if out != "result\n" || !strings.HasSuffix(fmt.Sprint(err), "exit status 3\nresult\n42\n") {
		t.Errorf("a command that fails: %q, %v", out, err)
	}
	if _, err := Try(exec.Command("no-such-program")); !errors.Is(err, exec.ErrNotFound) {
		t.Errorf("a missing program: %v", err)
	}
}

func TestPause(t *testing.T) {
	p := Start(t, exec.Command("sleep", "600"))
	if err := p.Pause(); err != nil || threadsRun(p.PID()) {
		t.Fatalf("the process is not paused: %v", err)
	}
	if err := p.Resume(); err != nil || !threadsRun(p.PID()) {
		t.Fatalf("the process is still paused: %v", err)
	}
}

func TestGroupEndsWithTest(t *testing.T) {
	var child int
	t.Run("owner", func(t *testing.T) { child = childOf(t, Start(t, shell(`sleep 600 & echo $!; wait`))) })
	wait.Until(t, "the child has ended", func() bool { return !threadsRun(child) })
}

func TestProcessEndsWithKilledParent(t *testing.T) {
	parent := Start(t, Self("parent"))
	child := childOf(t, parent)
	parent.Kill()
	wait.Until(t, "the child has ended", func() bool { return !threadsRun(child) })
}

func TestAbortShowsGoroutines(t *testing.T) {
	p := Start(t, Self("parent"))
	childOf(t, p)
	p.Abort()
	if p.Wait() == nil || !p.Stderr.Contains("process.TestMain(") {
		t.Error("the goroutines are missing")
	}
}
