package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/cmd/kith/internal/supervise"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/transport"
)

// functionTimeout is the default time limit of a command that is a function.
const functionTimeout = 5 * time.Second

// functionCommand is kith serve.
type functionCommand struct {
	*app
	name    string
	argv    []string
	env     []string // added to kith's own environment
	options client.FunctionOptions
	runner  *supervise.Runner
}

func (a *app) serveCommand() *cobra.Command {
	f := &functionCommand{app: a}
	concurrency, priority := uint32(runtime.GOMAXPROCS(0)), uint32(0)
	cmd := &cobra.Command{
		Use:     "serve NAME COMMAND [ARGUMENT…]",
		GroupID: groupMessages,
		Short:   "offer a command as a function of the cluster",
		Long: `Makes COMMAND a function of the cluster, which "kith call NAME" finds from any node. It
runs until it is interrupted, which is exit code 0. If the agent ends, it waits for the
next one and offers the function again. If the agent's node has the function already, it
waits until that is free.

Each call runs COMMAND once: the body of the request is its standard input, and what it
prints is the reply, at most 16 MiB. If the exit code is not 0, the last line of standard
error is the error's text. All of standard error also goes to that of kith.

After --timeout, when the caller no longer waits, or when its output is too long, COMMAND
and everything in its process group get SIGTERM, and SIGKILL half a second later. When
kith serve is interrupted, new calls go to other nodes, and those in progress have
--grace to finish. Processes that a call leaves running are killed at its end.

COMMAND finds the name of the function in $KITH_FUNCTION, and that of the calling node in
$KITH_CALLER. In a scheduled call, $KITH_FIRE_TIME is the fire time.`,
		Example: `  kith serve upper tr a-z A-Z
  kith serve report --timeout 1m --grace 1m --concurrency 2 -- ./report.py --format json
  kith serve rates --cache 30s -- curl -sf https://example.com/rates`,
		Args: cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.name, f.argv = args[0], args[1:]
			f.options.Concurrency, f.options.Priority = int(concurrency), int(priority)
			if concurrency == 0 {
				return usageError(errors.New("--concurrency must be at least 1"))
			}
			if err := checkProgram(args[1]); err != nil {
				return err
			}
			if done, err := a.runHolder(); done {
				return err
			}
			return f.serve(cmd.Context())
		},
	}
	flags := cmd.Flags()
	numberFlag(flags, &concurrency, "concurrency", "how many calls run at a time, a `number` (default: that of processors)")
	flags.BoolVar(&f.options.InOrder, "in-order", false, "start waiting calls in their order of arrival, also under overload")
	f.options.TimeLimit = functionTimeout
	timeFlag(flags, &f.options.TimeLimit, "timeout", "end a call after this `time` (default "+functionTimeout.String()+"); 0: only the caller limits it")
	graceFlag(flags, &f.options.DrainTimeout, "calls")
	numberFlag(flags, &priority, "priority", "nodes with the lowest `number` are called first (default 50)")
	timeFlag(flags, &f.options.CacheFor, "cache", "for this `time`, answer equal requests with the same reply")
	a.agentFlags(flags)
	return cmd
}

// graceFlag adds --grace, which sets a drain timeout. In a drain timeout, 0 means the default, and
// a negative value means no time to drain.
func graceFlag(f *pflag.FlagSet, timeout *time.Duration, work string) {
	usage := fmt.Sprintf("`time` that %s in progress have to finish after a signal (default %v)", work, kith.DefaultDrainTimeout)
	timeFunc(f, usualRule, "grace", usage, func(grace time.Duration) { *timeout = cmp.Or(grace, -1) })
}

// serve offers the function until ctx ends or an error is permanent.
func (f *functionCommand) serve(ctx context.Context) error {
	agent, err := f.agentAddress()
	if err != nil {
		return err
	}
	c, err := f.clientAt(agent)
	if err != nil {
		return err
	}
	defer c.Close()

	f.env = append(agent.env(), "KITH_FUNCTION="+f.name)
	f.runner = supervise.NewRunner(f.holder)
	defer f.runner.Close()

	r := newRetrier(maxRejoinDelay)
	f.options.Ready = func() {
		f.note("serving %s", f.name)
		r.reset()
	}
	for {
		err := c.ServeFunction(ctx, f.name, f.call, f.options)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, kith.ErrNoMessages), !temporary(err) && !errors.Is(err, transport.ErrHandled):
			return err
		case !r.failed:
			f.note("kith: %s; retrying", phrase.Error(err))
		}
		r.wait(ctx)
	}
}
