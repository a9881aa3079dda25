package supervise

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// Exit codes of a command that could not be started, as shells and env(1) have them.
const (
	ExitCannotRun = 126
	ExitNotFound  = 127
)

const (
	// exitFailed is the exit code of a process whose own code is unknown.
	exitFailed = 1
	// exitSignalBase is added to the number of the signal that has ended a process.
	exitSignalBase = 128
)

// stopTimeout is how long a stop script may run before it is asked to end.
const stopTimeout = 30 * time.Second

// Command is a program with its arguments, or a line for the shell. Set one of the fields.
type Command struct {
	Argv []string
	Line string
}

// String returns the line, or the name of the program.
func (c Command) String() string {
	if c.Line != "" {
		return c.Line
	}
	return c.Argv[0]
}

// process returns the command, ready to start, with env added to the environment of kith.
func (c Command) process(env []string) *exec.Cmd {
	var cmd *exec.Cmd
	if c.Line != "" {
		cmd = shell(c.Line)
	} else {
		cmd = exec.Command(c.Argv[0], c.Argv[1:]...)
	}

	cmd.Env = append(os.Environ(), env...)
	return cmd
}

// job identifies what a supervisor starts: the start script or the command.
type job int

const (
	noJob job = iota
	startJob
	commandJob
)

// jobEvent is the end of a job's first process, or a signal that has stopped it.
type jobEvent struct {
	job         job
	group       int
	code        int
	err         error          // why the job was not started
	signaled    bool           // a signal has ended the process
	interrupted bool           // SIGINT has ended the process
	stopped     syscall.Signal // 0 if the process has ended
}

// runStopScript runs a stop script and returns its exit code. The script continues even if this
// process is killed.
func runStopScript(line string, env []string, stdout, stderr io.Writer) int {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()

	cmd := ShellCommand(ctx, line)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = stdout, stderr
	cmd.WaitDelay = endTimeout

	if err := RunShell(cmd); cmd.ProcessState == nil {
		return StartFailed(err)
	}
	return exitStatus(cmd.ProcessState)
}

// StartFailed returns the exit code for an error of [exec.Cmd.Start] or [exec.LookPath]:
// [ExitNotFound] or [ExitCannotRun].
func StartFailed(err error) int {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, exec.ErrNotFound) {
		return ExitNotFound
	}
	return ExitCannotRun
}

// wasSignaled reports whether a signal has ended a process.
func wasSignaled(state *os.ProcessState) bool {
	w, ok := state.Sys().(syscall.WaitStatus)
	return ok && w.Signaled()
}

// exitStatus returns the exit code of a process that has ended, 128+n after signal n.
func exitStatus(state *os.ProcessState) int {
	if w, ok := state.Sys().(syscall.WaitStatus); ok && w.Signaled() {
		return exitSignalBase + int(w.Signal())
	}
	return state.ExitCode()
}
