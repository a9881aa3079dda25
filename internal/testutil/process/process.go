// Package process runs real processes for tests and benchmarks.
//
// A test calls [Start] for a process in the background, and [Run] or [Try] to run a command to
// completion. Code without a test calls [Launch]. On Linux, no process outlives the program that has
// started it, even if that program is killed.
package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/kith-go/kith/internal/testutil/wait"
)

// Process is a started process. It is safe for concurrent use.
type Process struct {
	// Stdout and Stderr collect the output for which the command has no writer.
	Stdout, Stderr Output

	cmd   *exec.Cmd
	ended chan struct{}
	err   error // the result of cmd.Wait; set before ended is closed
}

// Self returns a command that runs this program again, from any directory.
func Self(args ...string) *exec.Cmd {
	path, err := os.Executable()
	return &exec.Cmd{Path: path, Args: append([]string{path}, args...), Err: err}
}

// Launch starts cmd. The caller must end the process, and must not use cmd's Wait, StdoutPipe or
// StderrPipe. Unless cmd has a SysProcAttr, the process gets a process group of its own, which
// Ctrl-C does not reach.
func Launch(cmd *exec.Cmd) (*Process, error) {
	p := &Process{cmd: cmd, ended: make(chan struct{})}
	if cmd.Stdout == nil {
		cmd.Stdout = &p.Stdout
	}
	if cmd.Stderr == nil {
		cmd.Stderr = &p.Stderr
	}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = ownGroup()
	}
	dieWithParent(cmd.SysProcAttr)

	started := make(chan error)
	go func() {
		defer close(p.ended)
		runtime.LockOSThread() // on Linux the process dies with this thread
		defer runtime.UnlockOSThread()

		err := cmd.Start()
		started <- err
		if err == nil {
			p.err = cmd.Wait()
		}
	}()

	if err := <-started; err != nil {
		<-p.ended
		return nil, fmt.Errorf("start %s: %w", cmd, err)
	}
	return p, nil
}

// Try runs cmd to its end and returns its standard output. The error has the command line and the
// end of both outputs.
func Try(cmd *exec.Cmd) (string, error) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr) // Ctrl-C also reaches its children
	}
	p, err := Launch(cmd)
	if err != nil {
		return "", err
	}

	if err = p.Wait(); err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", p, err, p.Stdout.tail(), p.Stderr.tail())
	}
	return p.Stdout.String(), err
}

// String returns the command line.
func (p *Process) String() string { return p.cmd.String() }

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Ended is closed when the process has ended and all its output is collected. Children that have
// inherited the output delay that.
func (p *Process) Ended() <-chan struct{} { return p.ended }

// Running reports whether [Process.Ended] is still open.
func (p *Process) Running() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// EndsWithin waits for the end of the process, and returns false if that takes longer than limit.
func (p *Process) EndsWithin(limit time.Duration) bool {
	select {
	case <-p.ended:
		return true
	case <-time.After(limit):
		return false
	}
}

// Wait blocks until the process has ended, and returns the error of [exec.Cmd.Wait].
func (p *Process) Wait() error {
	<-p.ended
	return p.err
}

// ExitCode blocks until the process has ended. It returns -1 if a signal has ended it.
func (p *Process) ExitCode() int {
	<-p.ended
	return p.cmd.ProcessState.ExitCode()
}

// Signal sends s to the process, and does not wait for its effect.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// Kill kills the process, but not its children, and blocks until it has ended.
func (p *Process) Kill() {
	p.Signal(os.Kill) // an error means that it has ended
	<-p.ended
}

// KillGroup kills the process and the rest of its own process group, and does not wait. Do not call
// it long after all of them have ended: the system reuses the group's number.
func (p *Process) KillGroup() {
	killGroup(p.PID())
	p.Signal(os.Kill)
}

// Abort ends a process that hangs. It sends SIGABRT, at which a Go program prints its goroutines,
// and kills the group if the process has not ended after ten seconds.
func (p *Process) Abort() {
	p.Resume()
	if p.Signal(syscall.SIGABRT) != nil || !p.EndsWithin(10*time.Second) {
		p.KillGroup()
	}
}

// Pause suspends the process until [Process.Resume]. On Linux it blocks until all threads have
// stopped: on a busy machine, they can answer more requests after the signal. On Windows it returns
// [errors.ErrUnsupported].
func (p *Process) Pause() error {
	if err := pause(p.cmd.Process); err != nil {
		return err
	}
	if !wait.Within(wait.Patience, func() bool { return !threadsRun(p.PID()) }) {
		return errors.New("the process still runs after SIGSTOP")
	}
	return nil
}

// Resume ends a pause.
func (p *Process) Resume() error { return resume(p.cmd.Process) }
