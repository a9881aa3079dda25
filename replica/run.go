package replica

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/logqueue"
	"github.com/kith-go/kith/internal/nilptr"
	"github.com/kith-go/kith/internal/storage/apidir"
)

// Program sets the work of a replica up, and ends with "return r.Wait()". What it defers then runs
// after the node has left. If it returns earlier, such as with an error of the set-up, its deferred
// calls run first, and the node leaves afterwards.
//
// ctx has the values of the context of [Run]. A stop during the set-up ends ctx at once, and waits
// for the program to return or call Wait. Otherwise ctx ends after the node has left.
//
// The set-up can begin before the cluster has formed. Calls that need a majority wait for it, as does
// Node.Ready. With Run, messages from Node.Send that arrive before their handler is registered wait
// for it until the set-up ends, up to 16,384 of them.
type Program func(ctx context.Context, r *Replica) error

var errNilProgram = errors.New("replica: the program is nil")

// Run starts a node and its API, calls program on the calling goroutine, and blocks until that has
// returned and the node has left. The API answers once kith.Start has returned.
//
// Run handles SIGTERM and SIGINT, which begin the stop, as does the end of ctx. A second signal kills
// the process. Signals within a second of the first are ignored, because wrappers such as timeout(1)
// send duplicates.
//
// Run returns nil after a clean stop, also if that has interrupted the start or the set-up.
// Otherwise it returns the errors of kith.Start, httpapi.Start, the program and [Replica.Wait]. Exit
// with a code other than 0 then, so that your supervisor restarts the program. Run itself never
// exits the process, and recovers no panics.
func Run(ctx context.Context, cfg Config, program Program) error {
	if program == nil {
		return errNilProgram
	}

	ctx, release := withSignals(ctx, cmp.Or(cfg.Node.Logger, slog.Default()))
	defer release()

	// A node should not join its cluster only to leave because the settings of its API are wrong.
	listener, err := cfg.API.Listen(ctx)
	if err != nil {
		return unlessEnded(ctx, err)
	}
	if listener != nil {
		defer listener.Close()
	}

	setUp, dropEarly := context.WithCancel(context.Background())
	defer dropEarly()
	node, err := kith.Start(duty.WithSetUp(ctx, setUp), cfg.Node)
	if err != nil {
		if err = unlessEnded(ctx, err); err == nil && cfg.Node.Logger != nil {
			logLast(cfg.Node.Logger, slog.LevelInfo, "stopped during the start", "cause", context.Cause(ctx))
		}
		return err
	}

	r := newReplica(ctx, node, cfg, dropEarly) // before the API, so that no probe passes early
	return r.run(func(ctx context.Context, r *Replica) (err error) {
		if r.api, err = startAPI(ctx, node, cfg.API, listener); err != nil {
			return err
		}
		return program(ctx, r)
	})
}

// startAPI serves the API on listener. A node without a state directory may be unable to write any
// file, as in a read-only container. It then serves only its probes, unless cfg names a port for the API.
func startAPI(ctx context.Context, node *kith.Node, cfg httpapi.Config, listener net.Listener) (*httpapi.Server, error) {
	optional := nilptr.Clear(cfg.Listener) == nil && (cfg.Addr == "" || cfg.Addr == httpapi.Off)
	cfg.Listener = listener

	api, err := httpapi.Start(ctx, node, cfg)
	if optional && errors.Is(err, apidir.ErrNoDirectory) {
		// Without a TCP port, Open opens nothing. It only turns the error into a warning.
		probes := httpapi.Config{Addr: httpapi.Off, Open: true, HealthAddr: cfg.HealthAddr, Metrics: cfg.Metrics}
		return httpapi.Start(ctx, node, probes)
	}
	return api, err
}

// RunOn is [Run] for a node that is running already, such as one of package kithtest. It starts no
// API and handles no signals, so it works in virtual time. It ignores cfg.Node and cfg.API.
//
// End ctx to begin the stop. The node leaves as it does with Run. Node.CheckReady returns what
// /readyz would.
func RunOn(ctx context.Context, node *kith.Node, cfg Config, program Program) error {
	if node == nil {
		return errors.New("replica: the node is nil")
	}
	if program == nil {
		return errNilProgram
	}
	return newReplica(ctx, node, cfg, func() {}).run(program)
}

// logLast logs a record while there may be no node, and waits a second at most for the logger.
func logLast(log *slog.Logger, level slog.Level, message string, attrs ...any) {
	log, logs := logqueue.Wrap(log)
	defer logs.Close()
	log.Log(context.Background(), level, message, attrs...)
}

var errNoWait = errors.New(`replica: the program has returned before Wait; end it with "return r.Wait()"`)

// run calls the program, and makes sure that the replica stops. It defers nothing, because a
// clean-up that blocks would keep a panic from ending the process.
func (r *Replica) run(program Program) error {
	err := program(r.life, r)

	if !isClosed(r.stopped) {
		if err == nil && r.life.Err() == nil {
			err = errNoWait
		}
		r.fail(unlessEnded(r.life, err))
		err = r.Wait() // it starts no work, because of the failure or the stop
	}

	if r.result != nil && !errors.Is(err, r.result) {
		return join(r.result, err)
	}
	return err
}
