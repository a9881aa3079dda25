package supervise

import (
	"context"
	"os/exec"
	"syscall"
)

// ShellCommand returns a command that runs a line in the shell, and is killed when ctx ends.
func ShellCommand(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "cmd", "/C", line)

	// Go would escape the quotes in line with backslashes, which cmd.exe does not understand.
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd /S /C "` + line + `"`}
	return cmd
}
