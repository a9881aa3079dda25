package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/cmd/kith/internal/supervise"
)

// lockCommand is kith lock.
type lockCommand struct {
	*app
	session sessionFlags
	lock    string
	argv    []string // empty: hold the lock until interrupted
	limit   uint32
	timeout time.Duration
	try     bool
}

func (a *app) lockCommand() *cobra.Command {
	l := lockCommand{app: a, limit: 1}
	cmd := &cobra.Command{
		Use:     "lock NAME [COMMAND [ARGUMENT…]]",
		GroupID: groupLocks,
		Short:   "hold a lock while a command runs",
		Long: `Waits for the lock, first come, first served, runs COMMAND, and releases the lock when
COMMAND has ended, with everything that it has left running. The exit code is that of
COMMAND, or 128+n if signal n ended it. Without COMMAND, kith prints the fencing token
and holds the lock until it is interrupted, which is exit code 0.

COMMAND finds the token in $KITH_TOKEN; see "kith help environment". Signals are
forwarded to it, and it can use the terminal. While it is suspended with Ctrl-Z, the lock
stays held.

When the lock is lost, because no agent answers or because of "kith revoke", the process
group of COMMAND gets SIGTERM, and later SIGKILL, before anyone else gets the lock; the
exit code is 12. That also holds when kith is killed or stopped. Only if the whole machine
was suspended can COMMAND continue too late. "kith set --if-held" is safe even then, and
so is a store that refuses smaller tokens than it has seen.

On Linux, a signal or a lost lock also ends descendants in other process groups, such as a
step under "timeout". A daemon with its own session (setsid) continues.

--try does not wait: if others hold the lock, the exit code is 11. After --timeout it is
124. --limit makes the lock a semaphore: COMMAND runs only while no more than that number
hold it, whatever limits others use.

An interrupt while kith waits is exit code 130, and a COMMAND that SIGTERM ends gives 143.
Tell systemd that neither is a failure:

  [Service]
  ExecStart=/usr/bin/kith lock report /usr/local/bin/report
  SuccessExitStatus=130 143
  KillMode=mixed`,
		Example: `  kith lock backup ./backup.sh --full
  kith lock --try reindex ./reindex.sh                   unless it is running already
  kith lock --limit 3 builders -- make -j4
  kith lock deploy                                       hold it until Ctrl-C`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			l.lock, l.argv = args[0], args[1:]
			if l.limit == 0 {
				return usageError(errors.New("--limit must be at least 1"))
			}
			if l.try && l.timeout != 0 {
				return usageError(errors.New("--try does not wait, so it takes no --timeout"))
			}
			return l.run(cmd.Context())
		},
	}
	f := cmd.Flags()
	numberFlag(f, &l.limit, "limit", "how many may hold the lock at a time, a `number` (default 1)")
	numberFlag(f, &l.limit, "count", "the same as --limit, a `number`")
	timeFlag(f, &l.timeout, "timeout", "wait at most this `time`; 0: no limit")
	f.BoolVar(&l.try, "try", false, "do not wait")
	l.session.add(a, f)
	return cmd
}

func (l *lockCommand) run(ctx context.Context) error {
	if len(l.argv) > 0 {
		if err := checkProgram(l.argv[0]); err != nil {
			return err
		}
		if done, err := l.runHolder(); done {
			return err
		}
	}
	session, err := l.openSession(ctx, l.session)
	if err != nil {
		return err
	}
	defer session.close(ctx, l.app)
	held, err := l.acquire(ctx, session)
	if err != nil {
		return err
	}
	if len(l.argv) == 0 {
		return l.wait(ctx, held)
	}

	s := l.supervisor(session, held.Context())
	s.Command = &supervise.Command{Argv: l.argv}
	s.Env = func(supervise.Position) []string {
		token := strconv.FormatUint(held.Token(), 10)
		return session.env("KITH_LOCK="+l.lock, "KITH_TOKEN="+token, l.fenceEnv(held))
	}

	switch o := s.Run(ctx); {
	case o.Lost != nil:
		return &exitError{exitLost, lost("lock", l.lock, o.Lost)}
	case o.Err != nil || o.Code != 0:
		return &exitError{o.Code, o.Err}
	case o.Signaled && !o.Begun:
		return errInterrupted
	}
	return nil
}

// acquire waits for the lock.
func (l *lockCommand) acquire(ctx context.Context, s *session) (client.Held, error) {
	o := client.LockOptions{Name: s.name, Limit: int(l.limit)}
	if l.try {
		return s.TryLock(ctx, l.lock, o)
	}
	if l.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, l.timeout)
		defer cancel()
	}
	return s.Lock(ctx, l.lock, o)
}

// wait holds the lock until ctx ends.
func (l *lockCommand) wait(ctx context.Context, held client.Held) error {
	l.say("%d", held.Token())
	select {
	case <-ctx.Done():
		return nil
	case <-held.Context().Done():
		if ctx.Err() != nil || errors.Is(context.Cause(held.Context()), kith.ErrClosed) {
			return nil
		}
		return &exitError{exitLost, lost("lock", l.lock, context.Cause(held.Context()))}
	}
}
