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
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/boottime"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// Pool runs many commands under one session, each in a process group of its own, such as one for
// each shard. Like the jobs of a [Supervisor], the commands end before the session does, even if
// this process is killed or stopped. They do not get the terminal, or forwarded signals. A Pool is
// safe for concurrent use.
type Pool struct {
	holder  *Holder
	session Session
	note    func(format string, args ...any)
	clock   func() time.Duration
	table   *processTable

	reporting sync.WaitGroup
	changed   chan struct{} // groups has changed

	mu     sync.Mutex     // guards groups
	groups map[int]string // the marks of the running commands, by process group
}

// NewPool returns a pool that reports to the watchdog of holder, which may be nil. note prints a
// warning. The caller must close the pool.
func NewPool(holder *Holder, session Session, note func(format string, args ...any)) *Pool {
	p := &Pool{
		holder:  holder,
		session: session,
		note:    note,
		clock:   boottime.Clock(),
		changed: make(chan struct{}, 1),
		groups:  make(map[int]string),
		table:   newProcessTable(ownSession),
	}

	p.report()
	p.reporting.Go(p.keepReporting)
	return p
}

// Close blocks until the watchdog knows that nothing runs. Call it once, after all calls of Run have
// returned.
func (p *Pool) Close() {
	close(p.changed)
	p.reporting.Wait()
	p.holder.report(report{})
}

// Run starts cmd and blocks until its whole process group has ended. When ctx or the first process
// ends, the group gets SIGTERM. It gets SIGKILL after the time limit, or earlier if the session
// would end before. The caller must end ctx at the deadline of the session. An exit code other than
// 0 is not an error. If ctx or a signal ends the command, its descendants end, too.
func (p *Pool) Run(ctx context.Context, cmd *exec.Cmd, limit time.Duration) (*os.ProcessState, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}

	cmd.WaitDelay = killTimeout // for processes that have left the group and keep the output open
	OwnGroup(cmd)
	mark := addMark(cmd)

	runtime.LockOSThread() // on Linux the process dies with this thread
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("the command cannot be run: %w", err)
	}

	group := cmd.Process.Pid
	p.addGroup(group, mark)

	running, exited := context.WithCancel(context.Background())
	var signaled atomic.Bool
	var ending sync.WaitGroup
	ending.Go(func() {
		select {
		case <-ctx.Done():
		case <-running.Done():
		}

		var d descendants
		if ctx.Err() != nil || signaled.Load() {
			d = descendants{table: p.table, marks: []string{mark}}
		}
		p.end(running, group, d, limit)
	})

	state, err := cmd.Process.Wait()
	signaled.Store(err == nil && wasSignaled(state))
	exited()
	ending.Wait()
	p.removeGroup(group)

	cmd.Wait() // for the copying of its output; the process itself is gone
	return state, err
}

// end ends a process group. The context running ends when the group's first process has ended.
func (p *Pool) end(running context.Context, group int, d descendants, limit time.Duration) {
	gone := false // from then on the system may use the number again
	alive := func() []int {
		if gone = gone || running.Err() != nil && !GroupAlive(group); gone {
			return nil
		}
		return []int{group}
	}

	began := p.clock()
	killAt := func() time.Duration { return min(began+limit, p.clock()+p.session.Left()+p.session.Grace/2) }
	wait := func() {
		if running.Err() != nil {
			time.Sleep(endPoll)
		}
		wakeup.Sleep(running, endPoll)
	}

	// SIGHUP would cut the limit short, and without a terminal there are no interactive shells.
	t := termination{alive: alive, descendants: d, clock: p.clock, killAt: killAt, wait: wait}
	if !t.run() {
		p.note(someLeft)
	}
}

// addGroup registers a process group with the watchdog.
func (p *Pool) addGroup(group int, mark string) {
	p.mu.Lock()
	p.groups[group] = mark
	p.mu.Unlock()

	wakeup.Signal(p.changed)
}

func (p *Pool) removeGroup(group int) {
	p.mu.Lock()
	delete(p.groups, group)
	p.mu.Unlock()

	wakeup.Signal(p.changed)
}

// keepReporting sends a report after each change and each order of the watchdog, until Close.
func (p *Pool) keepReporting() {
	var orders <-chan order
	if p.holder != nil {
		orders = p.holder.orders
	}

	for open := true; open; p.report() {
		select {
		case _, open = <-p.changed:
		case <-orders:
		}
	}
}

func (p *Pool) report() {
	p.mu.Lock()
	groups, marks := slices.Collect(maps.Keys(p.groups)), slices.Collect(maps.Values(p.groups))
	p.mu.Unlock()

	p.holder.report(report{
		Groups: groups,
		Marks:  marks,
		Left:   p.session.Left(),
		Grace:  p.session.Grace,
		API:    p.session.API,
		Token:  p.session.Token,
		Client: p.session.ID,

		TokenFile: p.session.TokenFile,
		CAFile:    p.session.CAFile,
	})
}

// Process returns the command, ready for [Pool.Run], with env added to the environment of kith.
func (c Command) Process(env []string) *exec.Cmd { return c.process(env) }
