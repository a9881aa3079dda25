package supervise

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

// runnerEndTimeout is how long a command of a [Runner] has between SIGTERM and SIGKILL.
const runnerEndTimeout = 500 * time.Millisecond

// Runner runs commands that need no lock, each in a process group of its own, which the watchdog
// ends if this process is killed. It is safe for concurrent use.
type Runner struct {
	holder    *Holder
	reporting sync.WaitGroup
	changed   chan struct{} // groups has changed

	mu     sync.Mutex   // guards groups
	groups map[int]bool // process groups of the running commands
}

// NewRunner returns a runner that reports to the watchdog of holder, which may be nil. The caller
// must close it.
func NewRunner(holder *Holder) *Runner {
	r := &Runner{
		holder:  holder,
		changed: make(chan struct{}, 1),
		groups:  make(map[int]bool),
	}
	r.reporting.Go(r.reportGroups)
	return r
}

// Close blocks until the last report is sent. Call it once, after all calls of Run have returned.
func (r *Runner) Close() {
	close(r.changed)
	r.reporting.Wait()
}

// Run starts cmd and blocks until its process has ended. Then it kills the rest of its process
// group. When ctx ends, the group gets SIGTERM, and SIGKILL half a second later. An exit code other
// than 0 is not an error.
func (r *Runner) Run(ctx context.Context, cmd *exec.Cmd) (*os.ProcessState, error) {
	cmd.WaitDelay = killTimeout // for processes that have left the group and keep the output open
	OwnGroup(cmd)

	runtime.LockOSThread() // on Linux the process dies with this thread
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("the command cannot be run: %w", err)
	}

	group := cmd.Process.Pid
	r.setRunning(group, true)
	defer r.setRunning(group, false)

	exited := make(chan struct{})
	var ending sync.WaitGroup
	ending.Go(func() { endWithContext(ctx, group, exited) })

	state, err := cmd.Process.Wait()
	signalGroup(group, syscall.SIGKILL)
	close(exited)
	ending.Wait()

	cmd.Wait() // for the copying of its output; the process itself is gone
	return state, err
}

// endWithContext ends a process group if ctx ends before exited is closed.
func endWithContext(ctx context.Context, group int, exited <-chan struct{}) {
	select {
	case <-ctx.Done():
		signalGroup(group, syscall.SIGTERM)
	case <-exited:
		return
	}

	select {
	case <-time.After(runnerEndTimeout):
		signalGroup(group, syscall.SIGKILL)
	case <-exited:
	}
}

// setRunning adds a process group to those of the running commands, or removes it.
func (r *Runner) setRunning(group int, running bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if running {
		r.groups[group] = true
	} else {
		delete(r.groups, group)
	}

	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// reportGroups sends the process groups to the watchdog after each change, until Close.
func (r *Runner) reportGroups() {
	for range r.changed {
		r.mu.Lock()
		groups := slices.Collect(maps.Keys(r.groups))
		r.mu.Unlock()

		r.holder.report(report{Groups: groups})
	}
}
