package supervise

import (
	"os/exec"
	"syscall"
	"time"
)

// RunShell runs a command from [ShellCommand], and blocks until it has ended. If the command's
// context has ended it, the rest of its process group and its descendants are killed cmd.WaitDelay
// after the cancellation. Otherwise, any processes that the command leaves behind keep running.
func RunShell(cmd *exec.Cmd) error {
	var canceled time.Time // Run waits for the call of Cancel
	d := descendants{marks: []string{addMark(cmd)}}
	cancel := cmd.Cancel
	cmd.Cancel = func() error {
		canceled = time.Now()
		d.table = newProcessTable(cmd.Process.Pid)
		d.search([]int{cmd.Process.Pid}) // while their parents run
		return cancel()
	}

	err := cmd.Run()
	if canceled.IsZero() {
		return err
	}

	for group := cmd.Process.Pid; ; time.Sleep(20 * time.Millisecond) {
		alive := GroupAlive(group)
		d.search([]int{group})
		if !alive && len(d.groups) == 0 {
			return err
		}

		if time.Since(canceled) >= cmd.WaitDelay {
			signalGroup(group, syscall.SIGKILL)
			d.signal(syscall.SIGKILL)
			return err
		}
		d.askOrphans()
	}
}
