package supervise

import (
	"os/exec"
	"syscall"
	"time"
)

// RunShell runs a command of [ShellCommand] and blocks until it has ended. If its context has ended
// it, the rest of its process group has until cmd.WaitDelay after that, and is then killed.
// Otherwise the processes that it leaves behind continue.
func RunShell(cmd *exec.Cmd) error {
	var canceled time.Time // Run waits for the call of Cancel
	cancel := cmd.Cancel
	cmd.Cancel = func() error {
		canceled = time.Now()
		return cancel()
	}

	err := cmd.Run()
	if canceled.IsZero() {
		return err
	}

	for group := cmd.Process.Pid; GroupAlive(group); time.Sleep(20 * time.Millisecond) {
		if time.Since(canceled) >= cmd.WaitDelay {
			signalGroup(group, syscall.SIGKILL)
			break
		}
	}
	return err
}
