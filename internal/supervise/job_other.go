//go:build !unix

package supervise

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
)

// Without process groups only a job's first process can be ended, without job control there is no
// terminal to lend, and there is no watchdog.

func shell(line string) *exec.Cmd { return exec.Command("cmd", "/C", line) }

// ShellCommand returns a command line, whose process the end of ctx kills.
func ShellCommand(ctx context.Context, line string) *exec.Cmd {
	return exec.CommandContext(ctx, "cmd", "/C", line)
}

// OwnGroup does nothing.
func OwnGroup(*exec.Cmd, bool) {}

// SignalGroup kills the process.
func SignalGroup(process int, _ syscall.Signal) {
	if p, err := os.FindProcess(process); err == nil {
		p.Kill()
		p.Release()
	}
}

// GroupAlive reports false: the end of the process itself is an event.
func GroupAlive(int) bool { return false }

// awaitExit waits for the end of a process and reports it.
func awaitExit(cmd *exec.Cmd, report func(jobEvent)) {
	err := cmd.Wait()
	e := jobEvent{code: exitStatus(cmd.ProcessState)}
	if e.code == 0 && err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		e.code = exitFailed
	}
	report(e)
}

func forwardedSignals() []os.Signal { return []os.Signal{os.Interrupt} }

func endsKith(os.Signal) bool { return true }

// ConnectWatchdog returns nil.
func ConnectWatchdog() *Holder { return nil }

// HasWatchdog reports whether this system supports a watchdog.
const HasWatchdog = false

// Run fails: there is no watchdog.
func (Watchdog) Run() (int, error) { return exitFailed, errors.ErrUnsupported }

type terminal struct{}

func openTerminal(int) *terminal     { return nil }
func (t *terminal) close()           {}
func (t *terminal) attach(*exec.Cmd) {}

func (s *Supervisor) jobStopped(jobEvent)   {}
func (s *Supervisor) takeTerminal(jobEvent) {}
func (s *Supervisor) obey(order)            {}
