//go:build !linux

package supervise

import (
	"os"
	"syscall"
)

// Main runs program and ends the process with its exit code.
func Main(program func() int) { os.Exit(program()) }

// dieWithParent does nothing: only Linux supports it.
func dieWithParent(*syscall.SysProcAttr) {}

// allEnded reports false: a process that has ended counts as alive until its parent waits for it.
func allEnded(int) bool { return false }

// listProcesses returns none: descendants outside the group of a job are found only on Linux.
func listProcesses(int) []processInfo { return nil }
