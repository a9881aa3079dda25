package main

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
)

func (a *app) locksCommand() *cobra.Command {
	return a.listsQueues(&cobra.Command{
		Use:   "locks [PREFIX]",
		Short: "list the locks that are held",
		Long: `Lists the locks that are held, or those whose names begin with PREFIX: the holders, how
many wait, and the node, fencing token and age of the first holder. "kith explain lock"
shows all holders and waiters of one lock.`,
		Example: `  kith locks
  kith locks jobs/ --json`,
	}, (*client.Client).Locks, a.printLocks)
}

func (a *app) groupsCommand() *cobra.Command {
	return a.listsQueues(&cobra.Command{
		Use:   "groups [PREFIX]",
		Short: "list the groups that have members",
		Long: `Lists the groups that have members, or those whose names begin with PREFIX: the leader,
the number of members, and the node, fencing token and age of the leader. "kith explain
group" shows all members of one group.`,
		Example: `  kith groups
  kith groups db --json`,
	}, (*client.Client).Groups, a.printGroups)
}

// queueLister is a method of a client that lists locks or groups.
type queueLister func(c *client.Client, ctx context.Context, prefix string) iter.Seq2[client.Queue, error]

// listsQueues completes a command that lists locks or groups.
func (a *app) listsQueues(cmd *cobra.Command, list queueLister, show func([]client.Queue)) *cobra.Command {
	cmd.GroupID, cmd.Args = groupLocks, cobra.MaximumNArgs(1)
	stale := cmd.Flags().Bool("stale", false, "read the agent's own copy, which needs no majority and may be behind")

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		if *stale {
			c = c.Stale()
		}

		all := httpapi.Queues{Queues: []client.Queue{}}
		for q, err := range list(c, ctx, strings.Join(args, "")) {
			if err != nil {
				return err
			}
			if len(q.Slots) > 0 {
				all.Queues = append(all.Queues, q)
			}
		}
		return a.print(all, func() { show(all.Queues) })
	})
}

func (a *app) printLocks(locks []client.Queue) {
	if len(locks) == 0 {
		a.note("no lock is held")
		return
	}

	t := newTable("LOCK", "HOLDERS", "WAITING", "NODE", "TOKEN", "SINCE")
	for _, q := range locks {
		slots := len(q.Slots) + q.Omitted
		holding := min(slots, max(q.Limit, 1))

		var holders []string
		for _, s := range q.Slots[:min(holding, len(q.Slots))] {
			holders = append(holders, slotLabel(s))
		}
		text := strings.Join(holders, ", ")
		if more := holding - len(holders); more > 0 {
			text += fmt.Sprintf(" and %d more", more)
		}

		first := q.Slots[0]
		t.add(q.Name, text, slots-holding, orDash(first.Node), first.Token, slotTime(q, first))
	}
	a.printTable(t)
}

func (a *app) printGroups(groups []client.Queue) {
	if len(groups) == 0 {
		a.note("no group has members")
		return
	}

	t := newTable("GROUP", "LEADER", "MEMBERS", "NODE", "TOKEN", "SINCE")
	for _, q := range groups {
		leader := q.Slots[0]
		t.add(q.Name, slotLabel(leader), len(q.Slots)+q.Omitted, orDash(leader.Node), leader.FencingToken(), slotTime(q, leader))
	}
	a.printTable(t)
}

func slotLabel(s client.Slot) string {
	return s.Name + either(s.Self, " (*)", "") + either(s.Revoked, " (revoked)", "")
}
