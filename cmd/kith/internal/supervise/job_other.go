//go:build !unix

package supervise

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
)

// Without process groups, only the first process of a job can be ended and there is no watchdog.
// Without job control there is no terminal to lend.

// HasWatchdog reports whether this system supports a [Watchdog].
const HasWatchdog = false

// Run returns [errors.ErrUnsupported].
func (Watchdog) Run() (int, error) { return exitFailed, errors.ErrUnsupported }

// ConnectWatchdog returns nil.
func ConnectWatchdog() *Holder { return nil }

func shell(line string) *exec.Cmd { return ShellCommand(context.Background(), line) }

// OwnGroup does nothing.
func OwnGroup(*exec.Cmd) {}

// signalGroup kills the process.
func signalGroup(process int, _ syscall.Signal) {
	if p, err := os.FindProcess(process); err == nil {
		p.Kill()
		p.Release()
	}
}

// GroupAlive reports false: a job ends with its first process.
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

type terminal struct{}

func openTerminal(int) *terminal     { return nil }
func (t *terminal) close()           {}
func (t *terminal) attach(*exec.Cmd) {}

func (s *Supervisor) jobStopped(jobEvent)   {}
func (s *Supervisor) takeTerminal(jobEvent) {}
func (s *Supervisor) obey(order)            {}
