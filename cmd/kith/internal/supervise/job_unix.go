//go:build unix

package supervise

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// shell returns a command that runs a line in the shell.
func shell(line string) *exec.Cmd { return exec.Command("/bin/sh", "-c", line) }

// ShellCommand returns a command that runs a line in the shell, in a process group of its own that
// gets SIGTERM when ctx ends. The command also runs in its own terminal session (setsid), so Ctrl-C
// at the terminal reaches kith alone, and a command that asks for a password fails instead of
// hanging.
func ShellCommand(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", line)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	return cmd
}

// OwnGroup makes cmd start in a process group of its own. On Linux the process also dies with the
// thread that starts it. It replaces cmd.SysProcAttr.
func OwnGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	dieWithParent(cmd.SysProcAttr)
}

// signalGroup sends a signal to all processes of a group. If the signal asks them to end, stopped
// processes are continued, so that they can act on it.
func signalGroup(group int, s syscall.Signal) {
	syscall.Kill(-group, s)
	if s == syscall.SIGTERM || s == syscall.SIGINT || s == syscall.SIGHUP {
		syscall.Kill(-group, syscall.SIGCONT)
	}
}

// GroupAlive reports whether a process group has processes that have not ended.
func GroupAlive(group int) bool {
	switch err := syscall.Kill(-group, 0); {
	case errors.Is(err, syscall.ESRCH):
		return false
	case err != nil: // the processes belong to another user
		return true
	}
	return !allEnded(group)
}

// awaitExit waits for the end of a process. It reports the end, and before that each signal that
// stops the process.
func awaitExit(cmd *exec.Cmd, report func(jobEvent)) {
	for {
		var status syscall.WaitStatus
		_, err := syscall.Wait4(cmd.Process.Pid, &status, syscall.WUNTRACED, nil)
		switch {
		case err == syscall.EINTR:
			continue
		case err == nil && status.Stopped():
			report(jobEvent{stopped: status.StopSignal()})
			continue
		}

		cmd.Wait() // for the copying of its output; the process itself is gone

		switch {
		case err != nil:
			report(jobEvent{code: exitFailed})
		case status.Signaled():
			report(jobEvent{
				code:        exitSignalBase + int(status.Signal()),
				signaled:    true,
				interrupted: status.Signal() == syscall.SIGINT,
			})
		default:
			report(jobEvent{code: status.ExitStatus()})
		}
		return
	}
}

// forwardedSignals returns the signals that kith forwards to its jobs.
func forwardedSignals() []os.Signal {
	signals := []os.Signal{
		os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2,
	}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		signals = append(signals, syscall.SIGHUP)
	}
	return signals
}

// endsKith reports whether kith ends after a signal, or only forwards it.
func endsKith(s os.Signal) bool { return s != syscall.SIGUSR1 && s != syscall.SIGUSR2 }
