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

	"github.com/kith-go/kith/internal/base/boottime"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// runnerEndTimeout is how long a command of a [Runner] has between SIGTERM and SIGKILL.
const runnerEndTimeout = 500 * time.Millisecond

// Runner runs commands that need no lock, each in a process group of its own, which the watchdog
// ends if this process is killed. It is safe for concurrent use.
type Runner struct {
	holder    *Holder
	table     *processTable
	reporting sync.WaitGroup
	changed   chan struct{} // groups has changed

	mu     sync.Mutex     // guards groups
	groups map[int]string // the marks of the running commands, by process group
}

// NewRunner returns a runner that reports to the watchdog of holder, which may be nil. The caller
// must close it.
func NewRunner(holder *Holder) *Runner {
	r := &Runner{
		holder:  holder,
		changed: make(chan struct{}, 1),
		groups:  make(map[int]string),
		table:   newProcessTable(ownSession),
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
// group. When ctx ends, the group and its descendants get SIGTERM, and SIGKILL half a second later.
// An exit code other than 0 is not an error.
func (r *Runner) Run(ctx context.Context, cmd *exec.Cmd) (*os.ProcessState, error) {
	cmd.WaitDelay = killTimeout // for processes that have left the group and keep the output open
	OwnGroup(cmd)
	mark := addMark(cmd)

	runtime.LockOSThread() // on Linux the process dies with this thread
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("the command cannot be run: %w", err)
	}

	group := cmd.Process.Pid
	r.addGroup(group, mark)
	defer r.removeGroup(group)

	exited := make(chan struct{})
	var ending sync.WaitGroup
	ending.Go(func() { r.endWithContext(ctx, group, mark, exited) })

	state, err := cmd.Process.Wait()
	signalGroup(group, syscall.SIGKILL)
	close(exited)
	ending.Wait()

	cmd.Wait() // for the copying of its output; the process itself is gone
	return state, err
}

// endWithContext ends a process group and its descendants if ctx ends before exited is closed.
func (r *Runner) endWithContext(ctx context.Context, group int, mark string, exited <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-exited:
		return
	}

	alive := func() []int {
		select {
		case <-exited:
			return nil
		default:
			return []int{group}
		}
	}

	clock := boottime.Clock()
	killAt := clock() + runnerEndTimeout
	t := termination{
		alive:       alive,
		descendants: descendants{table: r.table, marks: []string{mark}},
		clock:       clock,
		killAt:      func() time.Duration { return killAt },
		wait:        func() { time.Sleep(endPoll) },
	}
	t.run()
}

// addGroup registers a process group with the watchdog.
func (r *Runner) addGroup(group int, mark string) {
	r.mu.Lock()
	r.groups[group] = mark
	r.mu.Unlock()

	wakeup.Signal(r.changed)
}

func (r *Runner) removeGroup(group int) {
	r.mu.Lock()
	delete(r.groups, group)
	r.mu.Unlock()

	wakeup.Signal(r.changed)
}

// reportGroups sends the process groups to the watchdog after each change, until Close.
func (r *Runner) reportGroups() {
	for range r.changed {
		r.mu.Lock()
		groups, marks := slices.Collect(maps.Keys(r.groups)), slices.Collect(maps.Values(r.groups))
		r.mu.Unlock()

		r.holder.report(report{Groups: groups, Marks: marks})
	}
}
