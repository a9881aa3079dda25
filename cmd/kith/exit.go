package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/cmd/kith/internal/supervise"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/transport"
)

// Exit codes, the same for every command.
const (
	exitOK          = 0
	exitFailed      = 1
	exitUsage       = 2
	exitUnhealthy   = 3
	exitUnreachable = 4
	exitInvalid     = 5
	exitDiffers     = 6
	exitConflict    = 7
	exitAbsent      = 8
	exitUnknown     = 9
	exitNoMajority  = 10
	exitHeld        = 11
	exitLost        = 12
	exitPeerDown    = 13
	exitTimeout     = 124 // as for timeout(1)
	exitCannotRun   = supervise.ExitCannotRun
	exitNotFound    = supervise.ExitNotFound
	exitInterrupted = 130
)

var exitCodes = []struct {
	code         int
	short, about string
}{
	{exitOK, "done", "The command succeeded."},
	{exitFailed, "failed", "It failed; standard error says why."},
	{exitUsage, "wrong usage", "The command line is wrong; nothing was done."},
	{exitUnhealthy, "not healthy", "The command succeeded, but reports a problem."},
	{exitUnreachable, "no agent", "No agent answers at the address."},
	{exitInvalid, "invalid list", "The list of peers, or the crontab, is invalid."},
	{exitDiffers, "differs", "The two lists differ."},
	{exitConflict, "conflict", "The condition does not hold; nothing was done."},
	{exitAbsent, "absent", "The key, peer, handler or holder does not exist."},
	{exitUnknown, "unknown", "It is unknown whether the change was made, or will be."},
	{exitNoMajority, "no majority", "No majority of the voters answers; nothing was done."},
	{exitHeld, "held", "Others hold the lock."},
	{exitLost, "lost", "The lock or the session was lost; its command or write was stopped."},
	{exitPeerDown, "peer down", "The peer cannot be reached; nothing was done."},
	{exitTimeout, "timeout", "The timeout expired first."},
	{exitCannotRun, "cannot run", "The command to run exists but cannot be run."},
	{exitNotFound, "not found", "The command to run does not exist."},
	{exitInterrupted, "interrupted", "SIGINT, SIGTERM or SIGHUP arrived first."},
}

// exitError is an error with an exit code. If err is nil, kith prints no further message.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("exit code %d", e.code)
	}
	return e.err.Error()
}

func (e *exitError) Unwrap() error { return e.err }

// wrongUsage is the error of a wrong command line. The exit code alone does not identify this case,
// because it may come from a command that kith has run.
type wrongUsage struct{ error }

func (e wrongUsage) Unwrap() error { return e.error }

func usageError(err error) error { return &exitError{exitUsage, wrongUsage{err}} }

// errInterrupted is the error of a command that a signal has ended.
var errInterrupted = &exitError{exitInterrupted, errors.New("interrupted")}

// codeOf returns the exit code for an error that has none. The outcome of a change takes precedence
// over the cause of the error.
func codeOf(err error) int {
	_, conflict := errors.AsType[*kv.ConflictError](err)
	_, bound := errors.AsType[*kv.BoundError](err)
	_, unreachable := errors.AsType[*client.UnreachableError](err)
	_, invalid := errors.AsType[*peers.InvalidError](err)
	switch {
	case errors.Is(err, kith.ErrUnknown):
		return exitUnknown
	case conflict, bound:
		return exitConflict
	case unreachable, errors.Is(err, client.ErrStreamEnded):
		return exitUnreachable
	case invalid:
		return exitInvalid
	case errors.Is(err, client.ErrHeld):
		return exitHeld
	case errors.Is(err, kith.ErrSessionEnded), errors.Is(err, kv.ErrNotHeld):
		return exitLost
	case errors.Is(err, kv.ErrNotFound), errors.Is(err, client.ErrLost), errors.Is(err, transport.ErrNoPeer), errors.Is(err, transport.ErrNoHandler):
		return exitAbsent
	case errors.Is(err, transport.ErrUnreachable):
		return exitPeerDown
	case errors.Is(err, transport.ErrTimedOut):
		return exitTimeout
	case errors.Is(err, kith.ErrNoQuorum):
		return exitNoMajority
	case errors.Is(err, context.DeadlineExceeded):
		return exitTimeout
	}
	return exitFailed
}

// checkProgram returns an error for a command that cannot be started, before anything waits for it.
func checkProgram(name string) error {
	if _, err := exec.LookPath(name); err != nil {
		return &exitError{supervise.StartFailed(err), fmt.Errorf("the command cannot be run: %w", err)}
	}
	return nil
}
