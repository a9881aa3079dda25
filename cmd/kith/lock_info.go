package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

func (a *app) ownersCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "owners NAME",
		GroupID: groupLocks,
		Short:   "list the holders of a lock",
		Long: `Lists the holders of the lock, one on a line, in the order in which they got it. A
command that "kith lock" has started sees itself as *.`,
		Example: `  kith owners backup`,
		Args:    cobra.ExactArgs(1),
	}
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		return a.printNames(c.Owners(ctx, args[0]))
	})
}

func (a *app) membersCommand() *cobra.Command {
	var limit uint32
	cmd := &cobra.Command{
		Use:     "members GROUP",
		GroupID: groupLocks,
		Short:   "list the members of a group, the leader first",
		Long: `Lists the members of the group, one on a line, in the order in which they lead. The
first one leads now. A script that "kith run" has started sees its member as *.`,
		Example: `  kith members db
  [ "$(kith members db --limit 1)" = "*" ] && echo leading       in a script of kith run`,
		Args: cobra.ExactArgs(1),
	}
	numberFlag(cmd.Flags(), &limit, "limit", "list at most this `number` of members, the first ones; 0: all")
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		return a.printNames(c.Members(ctx, args[0], int(limit)))
	})
}

// queue returns the lock or group that kindArgs has accepted.
func queue(ctx context.Context, c *client.Client, args []string) (client.Queue, error) {
	if args[0] == "lock" {
		return c.ExplainLock(ctx, args[1])
	}
	return c.ExplainGroup(ctx, args[1])
}

func (a *app) explainCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "explain lock|group NAME",
		GroupID: groupLocks,
		Short:   "show the holders and waiters of a lock, or the members of a group",
		Long: `Shows who holds the lock, since when and with which token, and who waits for it, in
order; or the members of the group. It marks holders that were revoked ("kith revoke")
but have not released the lock yet. If a holder or the leader has a TTL of more than 5s,
standard error says how long a takeover would wait.`,
		Example: `  kith explain lock backup
  kith explain group db --json`,
		Args: kindArgs,
	}
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		q, err := queue(ctx, c, args)
		if err != nil {
			return err
		}
		return a.print(q, func() { a.printQueue(q, args[0] == "lock") })
	})
}

func (a *app) printQueue(q client.Queue, lock bool) {
	if len(q.Slots) == 0 {
		a.say("%s %s", q.Name, either(lock, "is not held", "has no members"))
		return
	}
	if lock {
		a.say("%s may be held by %s at a time", q.Name, phrase.Count(max(q.Limit, 1), "holder"))
	}
	t := newTable("POSITION", "NAME", "STATE", "TOKEN", "SINCE", "NODE", "DATA")
	for _, p := range q.Slots {
		data := ""
		if len(p.Data) > 0 {
			data = excerpt(p.Data)
		}
		t.add(p.Position, p.Name+either(p.Self, " (*)", ""), slotState(q, p, lock), p.FencingToken(), slotTime(q, p), orDash(p.Node), data)
	}
	a.printTable(t)
	if q.Omitted > 0 {
		a.say("and %d more", q.Omitted)
	}

	for _, p := range q.Slots {
		if ttl := time.Duration(p.TTL); ttl > timeouts.UsualTTL && isAhead(q, p) {
			a.note("if %s is silent, a takeover waits for its TTL of %s", p.Name, span(ttl))
		}
	}
}

// isAhead reports whether a slot holds its lock, or leads its group. Only a group that is ordered by
// PID has a limit, and so knows of more than one leader.
func isAhead(q client.Queue, p client.Slot) bool { return p.Position < max(q.Limit, 1) }

// slotTime returns for how long a slot has had its state. If the agent does not know when a holder got
// the slot, the text says that it includes the wait.
func slotTime(q client.Queue, p client.Slot) string {
	if p.Held > 0 {
		return span(time.Duration(p.Held))
	}
	return span(time.Duration(p.Age)) + either(isAhead(q, p), " in the queue", "")
}

func slotState(q client.Queue, p client.Slot, lock bool) cell {
	state := cell{"member", plain}
	switch {
	case lock && p.Holds:
		state = cell{"holds", good}
	case lock:
		state = cell{"waits", plain}
	case isAhead(q, p):
		state = cell{"leads", good}
	}
	if p.Revoked {
		state = cell{state.text + ", revoked", doubt}
	}
	return state
}

func (a *app) revokeCommand() *cobra.Command {
	var token uint64
	cmd := &cobra.Command{
		Use:     "revoke lock|group NAME",
		GroupID: groupLocks,
		Short:   "ask the holder of a lock or the leader of a group to release it",
		Long: `Asks the holder of the lock, or the leader of the group, to release it, and prints its
token. With --token it asks any holder, waiter or member. No one else gets the lock
before the holder has released it, or its session has ended. A waiter is removed at once.`,
		Example: `  kith revoke lock backup
  kith revoke group db --token 4711`,
		Args: kindArgs,
	}
	numberFlag(cmd.Flags(), &token, "token", "the fencing token to revoke, as kith explain shows it, `N`")
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) (err error) {
		if token == 0 {
			if token, err = holderToken(ctx, c, args); err != nil {
				return err
			}
		}
		revoke := either(args[0] == "lock", c.RevokeLock, c.RevokeGroup)
		if err := revoke(ctx, args[1], token); err != nil {
			return err
		}
		result := struct {
			Name  string `json:"name"`
			Token uint64 `json:"token"`
		}{args[1], token}
		return a.print(result, func() { a.say("%d", token) })
	})
}

// holderToken returns the token of the only holder of a lock, or of the leader of a group.
func holderToken(ctx context.Context, c *client.Client, args []string) (token uint64, err error) {
	q, err := queue(ctx, c, args)
	if err != nil {
		return 0, err
	}
	var holders []string
	for _, p := range q.Slots {
		if args[0] == "lock" && p.Holds || args[0] == "group" && p.Position == 0 {
			holders = append(holders, fmt.Sprintf("%d (%s)", p.FencingToken(), p.Name))
			token = p.FencingToken()
		}
	}
	switch len(holders) {
	case 0:
		return 0, &exitError{exitAbsent, fmt.Errorf("%s is not held", args[1])}
	case 1:
		return token, nil
	}
	return 0, usageError(fmt.Errorf("%s has several holders; choose one with --token: %s", args[1], strings.Join(holders, ", ")))
}
