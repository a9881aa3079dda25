package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/transport"
)

// call runs the command for one call.
func (f *functionCommand) call(ctx context.Context, m transport.Message) (transport.Message, error) {
	cmd := exec.Command(f.argv[0], f.argv[1:]...)
	cmd.Env = slices.Concat(os.Environ(), f.env, []string{
		"KITH_CALLER=" + m.Peer,
		"KITH_CALLER_CLIENT=" + m.Client,
		"KITH_FIRE_TIME=" + m.Header[cron.FireTime],
	})
	return answerWithCommand(ctx, cmd, m.Body, f.stderr, f.runner.Run)
}

// runFunc runs a command until it exits or ctx ends.
type runFunc func(ctx context.Context, cmd *exec.Cmd) (*os.ProcessState, error)

// answerWithCommand runs cmd with the body of a call as its input, and returns its output as the
// reply. If the command fails, the error quotes the last line of the command's standard error. All of
// that output is also copied to stderr.
func answerWithCommand(ctx context.Context, cmd *exec.Cmd, body []byte, stderr io.Writer, run runFunc) (reply transport.Message, err error) {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)

	out, errs := &functionOutput{end: end}, &errorOutput{to: stderr}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(body), out, errs

	state, err := run(ctx, cmd)
	switch {
	case ctx.Err() != nil:
		return reply, context.Cause(ctx)
	case err != nil:
		return reply, err
	case !state.Success():
		return reply, errors.New(errs.text(state))
	}
	return transport.Message{Body: out.text}, nil
}

// functionOutput collects the output of a command. It ends the call if the output is too long for a
// reply.
type functionOutput struct {
	text []byte
	end  context.CancelCauseFunc
}

// Write implements [io.Writer].
func (o *functionOutput) Write(p []byte) (int, error) {
	if len(o.text)+len(p) > client.MaxMessage {
		err := fmt.Errorf("the command has printed more than %s", phrase.Size(client.MaxMessage))
		o.end(err)
		return 0, err
	}
	o.text = append(o.text, p...)
	return len(p), nil
}

// maxErrorText is how much of the end of a command's standard error is kept, in bytes.
const maxErrorText = 2 << 10

// errorOutput passes the standard error of a command on, and keeps the end.
type errorOutput struct {
	to   io.Writer
	last []byte
}

// Write implements [io.Writer].
func (o *errorOutput) Write(p []byte) (int, error) {
	o.last = append(o.last, p[max(0, len(p)-maxErrorText):]...)
	o.last = slices.Clone(o.last[max(0, len(o.last)-maxErrorText):])
	o.to.Write(p) // the call does not depend on the log
	return len(p), nil
}

// text returns the error message for a command that has failed: the last line of its standard error,
// and the signal that ended the command, if any.
func (o *errorOutput) text(state *os.ProcessState) string {
	text := strings.ToValidUTF8(string(bytes.TrimSpace(o.last)), "?")
	text = strings.TrimSpace(text[strings.LastIndexByte(text, '\n')+1:])
	if text == "" || state.ExitCode() < 0 {
		text = strings.TrimSuffix(state.String()+": "+text, ": ")
	}
	return text
}
