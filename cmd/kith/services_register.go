package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/cmd/kith/internal/supervise"
	"github.com/kith-go/kith/internal/api/registration"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/service"
)

const (
	// defaultServiceDelay is the time between the removal of an instance and SIGTERM.
	defaultServiceDelay = time.Second
	// defaultServiceDrain is the time between SIGTERM and SIGKILL.
	defaultServiceDrain = 10 * time.Second
	// checkEnd is the time between SIGTERM and SIGKILL for a health check that takes too long.
	checkEnd = 500 * time.Millisecond
)

// servicesRegister is kith services register.
type servicesRegister struct {
	*app
	name         string
	config       service.Config
	argv         []string // empty if kith does not start the server
	check        string
	delay, drain time.Duration

	env      []string // added to kith's own environment
	pool     *supervise.Pool
	checking chan struct{} // has an element while a check runs, and after the last one
}

func (a *app) servicesRegisterCommand() *cobra.Command {
	r := &servicesRegister{app: a, delay: defaultServiceDelay, drain: defaultServiceDrain}
	r.config = service.Config{Interval: service.DefaultInterval, Timeout: service.DefaultTimeout, TTL: client.DefaultSessionTTL}
	cmd := &cobra.Command{
		Use:   "register NAME ADDRESS [COMMAND [ARGUMENT…]]",
		Short: "register an address while a command runs",
		Long: `Registers ADDRESS, a host:port that others can dial, as an instance of the service NAME.
It stays until COMMAND ends or kith is interrupted. If the agent or the session is lost,
COMMAND continues, and kith registers again as soon as it can.

--check is a shell command that succeeds if the instance can take requests. When it fails
or exceeds --timeout --failures times in a row, the instance withdraws until the next
success, and "kith services" shows the last line of its output. Without a check the
instance is listed at once, perhaps before COMMAND listens. An instance that has served
and then fails its check stays under "fallback" in "kith services --json", for callers
that have no other instance.

When kith is interrupted, it removes the instance, waits for --delay so that callers
notice, and sends SIGTERM to the process group of COMMAND, and SIGKILL after --drain. The
exit code is then 0. If COMMAND ends by itself, the exit code is its own, or 128+n for
signal n. Under systemd, set KillMode=mixed, so that only kith gets the first signal.

COMMAND and the check find NAME in $KITH_SERVICE and ADDRESS in $KITH_ADDRESS. They have
no standard input, and end if kith is killed.`,
		Example: `  kith services register api 10.0.0.7:8080 --label zone=a -- ./apid --port 8080
  kith services register db 10.0.0.7:5432 --check pg_isready
  kith services register web web-1:80 --check 'curl -sSf "http://$KITH_ADDRESS/healthz"'`,
		Args: serviceArgs(cobra.MinimumNArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.name, r.config.Address, r.argv = args[0], args[1], args[2:]
			if err := r.checkFlags(cmd.Flags().Changed); err != nil {
				return usageError(err)
			}
			if len(r.argv) > 0 {
				if err := checkProgram(r.argv[0]); err != nil {
					return err
				}
			}
			if done, err := a.runHolder(); done {
				return err
			}
			return r.run(cmd.Context())
		},
	}

	f := cmd.Flags()
	pairsFlag(f, &r.config.Labels, "label", "a label of the instance, `name=value`; may be repeated")
	f.StringVar(&r.check, "check", "", "the instance is healthy while this shell `command` succeeds")
	f.IntVar(&r.config.Failures, "failures", service.DefaultFailures, "the instance withdraws after this `number` of failed checks in a row")
	timeFlag(f, &r.config.Interval, "interval", "the `time` between checks (default "+r.config.Interval.String()+")")
	timeFlag(f, &r.config.Timeout, "timeout", "a check fails after this `time` (default "+r.config.Timeout.String()+")")
	timeFlag(f, &r.config.TTL, "ttl", "how long the cluster lists an instance that does not answer, a `time` (default "+r.config.TTL.String()+")")
	timeFlag(f, &r.delay, "delay", "the `time` between the removal of the instance and SIGTERM (default "+r.delay.String()+")")
	timeFlag(f, &r.drain, "drain", "the `time` between SIGTERM and SIGKILL (default "+r.drain.String()+")")
	a.agentFlags(f)
	return cmd
}

// checkFlags returns an error if the command line is invalid. given reports whether a flag was set.
func (r *servicesRegister) checkFlags(given func(flag string) bool) error {
	switch {
	case r.config.Interval == 0 || r.config.Timeout == 0 || r.config.TTL == 0 || r.drain == 0:
		return errors.New("--interval, --timeout, --ttl and --drain must be longer than 0")
	case r.config.Failures < 1:
		return errors.New("--failures must be 1 or more")
	case r.check == "" && given("failures"):
		return errors.New("--failures needs --check")
	case given("check") && strings.TrimSpace(r.check) == "":
		return errors.New("--check is empty")
	case r.check == "" && (given("interval") || given("timeout")):
		return errors.New("--interval and --timeout need --check")
	case len(r.argv) == 0 && (given("delay") || given("drain")):
		return errors.New("--delay and --drain need a COMMAND")
	}

	_, err := registration.New(r.config.Address, r.config.Labels)
	return err
}

// run keeps the instance registered, and runs the command meanwhile.
func (r *servicesRegister) run(ctx context.Context) error {
	agent, err := r.agentAddress()
	if err != nil {
		return err
	}
	c, err := r.clientAt(agent)
	if err != nil {
		return err
	}
	defer c.Close()

	// The commands hold no lock or other slot, so no session limits their time.
	unlimited := supervise.Session{Left: func() time.Duration { return 24 * time.Hour }}
	r.env = append(agent.env(), "KITH_SERVICE="+r.name, "KITH_ADDRESS="+r.config.Address)
	r.pool = supervise.NewPool(r.holder, unlimited, r.note)
	defer r.pool.Close()

	r.config.Logger = slog.New(noteHandler{r.app})
	if r.check != "" {
		r.config.Health, r.checking = r.runCheck, make(chan struct{}, 1)
		defer func() { r.checking <- struct{}{} }() // the pool must outlast the last check
	}

	if len(r.argv) == 0 {
		return r.keep(ctx, c)
	}
	return r.keepWithCommand(ctx, c)
}

// keep keeps the instance registered until ctx ends. It fails if the agent refuses the instance.
func (r *servicesRegister) keep(ctx context.Context, c *client.Client) error {
	instance, err := c.Services().Register(ctx, r.name, r.config)
	if err != nil {
		return either(ctx.Err() == nil, err, nil)
	}
	r.note("registered %s at %s", r.name, r.config.Address)

	<-ctx.Done()
	if err := instance.Close(); err != nil {
		r.note("kith: %s\nthe instance may be listed until its session expires", phrase.Error(err))
	}
	return nil
}

// keepWithCommand is keep while the command runs. The instance is removed before the command is
// asked to end.
func (r *servicesRegister) keepWithCommand(ctx context.Context, c *client.Client) error {
	listed, unlist := context.WithCancel(ctx)
	defer unlist()
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()

	var refusal error
	var keeping sync.WaitGroup
	keeping.Go(func() {
		defer stop()
		if refusal = r.keep(listed, c); refusal == nil {
			wakeup.Sleep(running, r.delay)
		}
	})

	cmd := supervise.Command{Argv: r.argv}.Process(r.env)
	cmd.Stdout, cmd.Stderr = r.childOutput(), r.stderr
	state, err := r.pool.Run(running, cmd, r.drain)
	unlist()
	stop()
	keeping.Wait()

	switch {
	case refusal != nil, ctx.Err() != nil:
		return refusal
	case err != nil:
		return &exitError{supervise.StartFailed(err), err}
	}
	return exitLike(state)
}

// exitLike returns the error that makes kith exit with the same status as the given process.
func exitLike(state *os.ProcessState) error {
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return &exitError{code: 128 + int(status.Signal())}
	}
	if state.Success() {
		return nil
	}
	return &exitError{code: state.ExitCode()}
}

// runCheck runs the command of --check once.
func (r *servicesRegister) runCheck(ctx context.Context) error {
	select {
	case r.checking <- struct{}{}:
		defer func() { <-r.checking }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	output := &errorOutput{to: io.Discard}
	cmd := supervise.Command{Line: r.check}.Process(r.env)
	cmd.Stdout, cmd.Stderr = output, output

	state, err := r.pool.Run(ctx, cmd, checkEnd)
	if err != nil || state.Success() {
		return err
	}
	return errors.New("the check failed: " + output.text(state))
}

// noteHandler prints log records as notes: the message, and the values of the record's own
// attributes.
type noteHandler struct{ app *app }

// Enabled implements [slog.Handler].
func (noteHandler) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

// Handle implements [slog.Handler].
func (h noteHandler) Handle(_ context.Context, record slog.Record) error {
	text := either(record.Level >= slog.LevelWarn, "kith: ", "") + record.Message
	for attr := range record.Attrs {
		if err, ok := attr.Value.Any().(error); ok {
			text += ": " + h.app.explainNoAgent(err)
		} else {
			text += ": " + attr.Value.String()
		}
	}

	h.app.note("%s", text)
	return nil
}

// WithAttrs implements [slog.Handler].
func (h noteHandler) WithAttrs([]slog.Attr) slog.Handler { return h }

// WithGroup implements [slog.Handler].
func (h noteHandler) WithGroup(string) slog.Handler { return h }
