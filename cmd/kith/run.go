package main

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/cmd/kith/internal/supervise"
)

// cleanUpRetry is how often a new standby checks whether it may run the stop script.
const cleanUpRetry = time.Second

// runCommand is kith run.
type runCommand struct {
	groupMember
	count       uint32
	start, stop string
	command     *supervise.Command // nil: only the scripts

	local   *supervise.LocalGroup
	cleaned bool // the stop script has run, or there is none
}

func (a *app) runCommand() *cobra.Command {
	r := runCommand{app: a, count: 1}
	var line string
	var byPID bool
	cmd := &cobra.Command{
		Use:     "run GROUP [COMMAND [ARGUMENT…]]",
		GroupID: groupLocks,
		Short:   "join a group and run a command while among its first members",
		Long: `Joins the group, whose members are in the order in which they joined, and runs a
command or scripts while this member is among the first --count, until it is interrupted.
If all replicas do this, that number are active, and the next member takes over when one
fails.

With --by-pid on all members, the waiting member whose agent has the lowest PID is next.
With --preempt, it also takes over from an active member with a higher PID, once its agent
has been ready for that time, until the ranks are in the order of the PIDs. The active
member stops first, and joins again. Each attempt doubles the time, so that a member that
keeps failing causes no flapping. Both flags need the address of only one agent, the
member's own.

While its agent drains (see kith drain), the member stops for a member on another machine,
and joins again behind it. Of several agents, it follows the first that answers.

--start is a shell command. It runs when this member becomes one of the first, and again
whenever its rank or the leader has changed, one run at a time. --stop runs when the
member is no longer one of the first, and whenever kith ends, even if it is killed. Both
may run once too often, so they must be idempotent. A service that the start script leaves
running must leave its process group, as daemons do; other processes are ended first.

The stop script of an earlier process may have been killed. So on Linux, a new member that
has to wait runs --stop once, as soon as no member of the group is active on this machine.

COMMAND, or the shell command --exec, is started after the first --start. When it ends,
or --start fails, kith runs --stop, leaves the group, and ends with that exit code, 128+n
for signal n. Signals are forwarded to COMMAND. Without one, an interrupt is exit code 0.

When the session is lost, because no agent answers, everything is ended (SIGTERM, then
SIGKILL, then --stop) before the next member starts, and kith joins again as soon as it
can. --stop should take no longer than an eighth of --ttl.

The scripts see their member as * in "kith members GROUP"; "kith help environment" lists
$KITH_RANK, $KITH_LEADER and others. "kith set --if-held" writes only while the member is
among the first --count.

When kith is killed under systemd, the stop script is killed with it. Repeat the script in
ExecStopPost, as in this unit for a floating address:

  [Unit]
  Wants=network-online.target
  After=network-online.target kith.service
  StartLimitIntervalSec=0

  [Service]
  ExecStart=/usr/bin/kith run address \
    --start 'ip address replace 10.0.0.100/24 dev eth0' \
    --stop 'ip address flush to 10.0.0.100'
  ExecStopPost=ip address flush to 10.0.0.100
  Restart=always
  RestartSec=1
  KillMode=mixed
  CapabilityBoundingSet=CAP_NET_ADMIN CAP_DAC_OVERRIDE
  NoNewPrivileges=yes
  ProtectSystem=strict
  ProtectHome=yes
  PrivateDevices=yes
  RestrictNamespaces=yes
  SystemCallFilter=@system-service

  [Install]
  WantedBy=multi-user.target`,
		Example: `  kith run mysql -count 3 -start start-mysql.sh -stop stop-mysql.sh
  kith run api --count 3 --name $HOSTNAME -- /usr/sbin/apid --foreground
  kith run db --preempt 30s --start promote.sh --stop demote.sh
  kith run cron --exec 'crond -f >> /var/log/cron.log'`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.group = args[0]
			switch {
			case len(args) > 1 && line != "":
				return usageError(errors.New("give either a COMMAND or --exec"))
			case len(args) > 1:
				r.command = &supervise.Command{Argv: args[1:]}
				if err := checkProgram(args[1]); err != nil {
					return err
				}
			case line != "":
				r.command = &supervise.Command{Line: line}
			case r.start == "" && r.stop == "":
				return usageError(errors.New("there is nothing to run: give a COMMAND, --exec or --start; or use kith join"))
			}
			if r.count == 0 {
				return usageError(errors.New("--count must be at least 1"))
			}
			if cmd.Flags().Changed("preempt") && r.preempt < time.Second {
				return usageError(errors.New("--preempt must be at least 1s"))
			}
			r.giveWay = int(r.count)
			if byPID || r.preempt > 0 {
				r.byPID = int(r.count)
			}
			if done, err := a.runHolder(); done {
				return err
			}

			r.local = supervise.OpenLocalGroup(r.group)
			defer r.local.Close()
			r.cleaned = r.stop == ""
			return r.keep(cmd.Context(), r.serve)
		},
	}
	f := cmd.Flags()
	numberFlag(f, &r.count, "count", "how many members run the command, a `number` (default 1)")
	numberFlag(f, &r.count, "limit", "the same as --count, a `number`")
	f.BoolVar(&byPID, "by-pid", false, "order the waiting members by the PIDs of their agents")
	timeFlag(f, &r.preempt, "preempt", "take over from a higher PID after this `time`; implies --by-pid")
	f.StringVar(&r.start, "start", "", "the start script, a shell `command`")
	f.StringVar(&r.stop, "stop", "", "the stop script, a shell `command`")
	f.StringVar(&line, "exec", "", "run this shell `command`")
	f.StringVar(&r.data, "data", "", "data that others see beside the name")
	r.session.add(a, f)
	return cmd
}

// serve runs the jobs whenever the member is among the first, until the membership is lost or kith is to end.
func (r *runCommand) serve(ctx context.Context, session *session, member client.Member) (over bool, err error) {
	moves, stop := r.follow(session, member)
	defer stop()
	var now supervise.Position
	for {
		var retry <-chan time.Time
		for waiting := true; waiting; {
			select {
			case <-ctx.Done():
				return true, nil
			case <-member.Context().Done():
				return false, lost("membership in", r.group, context.Cause(member.Context()))
			case now = <-moves:
				waiting = !r.within(now)
			case <-retry:
			}

			if waiting && !r.cleaned {
				r.cleaned, retry = r.cleanUp(ctx, session, member, now), time.After(cleanUpRetry)
			}
		}

		s := r.supervisor(session, member.Context())
		s.Start, s.Stop, s.Command = r.start, r.stop, r.command
		s.Moves, s.Within, s.Position = moves, r.within, now
		s.Env = func(p supervise.Position) []string { return r.env(session, member, p) }

		leave := r.local.Enter(ctx)
		o := s.Run(ctx)
		leave()
		r.cleaned = r.cleaned || o.Stopped

		switch {
		case o.Lost != nil && !o.Signaled:
			return false, lost("membership in", r.group, o.Lost)
		case o.Lost != nil && o.Begun:
			return true, &exitError{exitLost, lost("membership in", r.group, o.Lost)}
		case o.Err != nil || o.Code != 0:
			return true, &exitError{o.Code, o.Err}
		case o.Signaled || o.Done:
			return true, nil
		} // no longer among the first
	}
}

// cleanUp runs the stop script of a standby, and reports false if a member may be active on this
// machine, whose work the script would undo.
func (r *runCommand) cleanUp(ctx context.Context, session *session, member client.Member, p supervise.Position) bool {
	// The name shows the members that r.local misses, such as programs with the library.
	active, _, err := session.Client().Members(ctx, r.group, int(r.count))
	if err != nil || slices.Contains(active, hostName()) {
		return false
	}

	s := r.supervisor(session, member.Context())
	s.Stop = r.stop
	return r.local.IfIdle(func() { s.CleanUp(r.env(session, member, p)) })
}

// within reports whether the jobs run at a position.
func (r *runCommand) within(p supervise.Position) bool { return p.Rank < int(r.count) }

func (r *runCommand) env(s *session, member client.Member, p supervise.Position) []string {
	return s.env(
		"KITH_GROUP="+r.group,
		"KITH_TOKEN="+strconv.FormatUint(member.Token(), 10),
		"KITH_RANK="+strconv.Itoa(p.Rank),
		"KITH_LEADER="+p.Leader,
		"KITH_LEADER_TOKEN="+strconv.FormatUint(p.LeaderToken, 10),
		r.fenceEnv(member.First(int(r.count))),
	)
}
