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

// IDs of the jobs of a supervisor.
const (
	StartJob   = 1
	CommandJob = 2
)

// Job is a program that runs under a lock: a command, or a line for the shell.
type Job struct {
	ID   int
	Argv []string
	Line string
	Env  []string // added to kith's own environment
	// Stdin lets it read kith's standard input; otherwise there is nothing to read.
	Stdin bool
}

// command returns the job as a process to be started.
func (j Job) command() *exec.Cmd {
	var cmd *exec.Cmd
	if j.Line != "" {
		cmd = shell(j.Line)
	} else {
		cmd = exec.Command(j.Argv[0], j.Argv[1:]...)
	}
	cmd.Env = append(os.Environ(), j.Env...)
	return cmd
}

// String names the job for messages.
func (j Job) String() string {
	if j.Line != "" {
		return j.Line
	}
	return j.Argv[0]
}

// jobEvent is the end of a job's first process, or a signal that has stopped it.
type jobEvent struct {
	job, group  int
	code        int
	err         error          // why it was not started
	interrupted bool           // SIGINT has ended it
	stopped     syscall.Signal // if not 0
}

// stopTimeout is how long a stop script may run before it is asked to end.
const stopTimeout = 30 * time.Second

// runStopScript runs a stop script and returns its exit code. Once begun it goes on, whatever
// becomes of this process.
func runStopScript(line string, env []string, stdout, stderr io.Writer) int {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	cmd := ShellCommand(ctx, line)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = stdout, stderr, endTimeout
	if err := cmd.Run(); cmd.ProcessState == nil {
		return StartFailed(err)
	}
	return exitStatus(cmd.ProcessState)
}

// Exit codes of a command that was never run, as shells and env(1) have them, and what is added to
// the number of a signal that has ended it.
const (
	ExitCannotRun  = 126
	ExitNotFound   = 127
	exitSignalBase = 128
)

// exitFailed is the exit code of a process whose own is unknown.
const exitFailed = 1

// StartFailed returns the exit code of a command that could not be started.
func StartFailed(err error) int {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, exec.ErrNotFound) {
		return ExitNotFound
	}
	return ExitCannotRun
}

// exitStatus returns the exit code of a process that has ended, 128+n after signal n.
func exitStatus(state *os.ProcessState) int {
	if w, ok := state.Sys().(syscall.WaitStatus); ok && w.Signaled() {
		return exitSignalBase + int(w.Signal())
	}
	return state.ExitCode()
}
