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

	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/transport"
)

// call runs the command for one call.
func (f *functionCommand) call(ctx context.Context, m transport.Message) (reply transport.Message, err error) {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)

	out, errs := &functionOutput{end: end}, &errorOutput{to: f.stderr}
	cmd := exec.Command(f.argv[0], f.argv[1:]...)
	cmd.Env = slices.Concat(os.Environ(), f.env, []string{
		"KITH_CALLER=" + m.Peer,
		"KITH_FIRE_TIME=" + m.Header[cron.FireTime],
	})
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(m.Body), out, errs

	state, err := f.runner.Run(ctx, cmd)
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

// functionOutput is the output of a command. If it is too long for a reply, it ends the call.
type functionOutput struct {
	text []byte
	end  context.CancelCauseFunc
}

// Write implements [io.Writer].
func (o *functionOutput) Write(p []byte) (int, error) {
	if len(o.text)+len(p) > httpapi.MaxMessage {
		err := fmt.Errorf("the command has printed more than %s", phrase.Size(httpapi.MaxMessage))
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

// text returns the text of the error for a command that has failed: the last line, and the signal that has ended it.
func (o *errorOutput) text(state *os.ProcessState) string {
	text := strings.ToValidUTF8(string(bytes.TrimSpace(o.last)), "?")
	text = strings.TrimSpace(text[strings.LastIndexByte(text, '\n')+1:])
	if text == "" || state.ExitCode() < 0 {
		text = strings.TrimSuffix(state.String()+": "+text, ": ")
	}
	return text
}
