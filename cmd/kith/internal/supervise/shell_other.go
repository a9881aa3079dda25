//go:build !unix && !windows

package supervise

import (
	"context"
	"errors"
	"os/exec"
)

// ShellCommand returns a command that fails with [errors.ErrUnsupported]: no shell is known here.
func ShellCommand(context.Context, string) *exec.Cmd { return &exec.Cmd{Err: errors.ErrUnsupported} }
