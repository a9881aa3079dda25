package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
)

// workNotePause is the least time between two notes about the work that a command waits for.
const workNotePause = 2 * time.Second

func (a *app) drainCommand() *cobra.Command {
	var wait bool
	var limit time.Duration
	cmd := &cobra.Command{
		Use:     "drain NODE",
		GroupID: groupNode,
		Short:   "move a node's work to other nodes, without stopping it",
		Long: `Makes NODE the last choice for work. It hands its leaders, shards and schedules to nodes
that do not drain, gets no calls or jobs while they can take them, and its /readyz fails.
It keeps its vote, its locks, its servers and its API. Work that no other node can take
stays. The command works through any agent.

The drain lasts until "kith undrain", also across restarts, or until NODE is removed.

With --wait, the command returns when NODE has no work that it can hand over, and shows
what it waits for. If --timeout passes first, the exit code is 1, and NODE drains all the
same.`,
		Example: `  kith drain web-2 --wait && systemctl restart app && kith undrain web-2
  kith drain web-2 --wait --timeout 10m`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the node has handed its work over")
	timeFlag(cmd.Flags(), &limit, "timeout", "wait at most this `time`; implies --wait")

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		node := args[0]
		if err := c.Drain(ctx, node); err != nil {
			return err
		}

		result := "drains"
		if wait || limit > 0 {
			if err := a.awaitHandOver(ctx, c, node, limit); err != nil {
				return err
			}
			result = "has handed over all work that it can"
		}

		all, err := c.Drains(ctx)
		if err != nil {
			return err
		}
		return a.print(client.Drains{Drains: all}, func() { a.say("%s %s; `kith undrain %s` ends the drain", node, result, node) })
	})
}

// awaitHandOver waits until a drained node has no work that it can hand over, for limit unless that is 0.
func (a *app) awaitHandOver(ctx context.Context, c *client.Client, node string, limit time.Duration) error {
	notes := workNotes{app: a, last: time.Now()}
	for began := time.Now(); ; {
		work, err := remainingWork(ctx, c, node)
		switch {
		case err != nil && !temporary(err):
			return err
		case err != nil:
			work = []string{"an answer of the cluster (" + phrase.Error(err) + ")"}
		case len(work) == 0:
			return nil
		}

		if limit > 0 && time.Since(began) >= limit {
			return &exitError{exitFailed, fmt.Errorf("%s drains, but after %v the command still waits for %s", node, limit, phrase.List(work))}
		}
		notes.show(node, work)
		if !wakeup.Sleep(ctx, drainPoll) {
			return context.Cause(ctx)
		}
	}
}

// remainingWork names the work that a drained node has yet to hand over.
func remainingWork(ctx context.Context, c *client.Client, node string) ([]string, error) {
	all, err := c.Drains(ctx)
	if err != nil {
		return nil, err
	}

	d := drainOf(all, node)
	switch {
	case !d.Active():
		return nil, &exitError{exitFailed, fmt.Errorf("%s no longer drains: it was undrained or removed", node)}
	case d.Confirmed() && d.Has(kithtype.DrainMaintenance):
		return d.Work, nil
	}

	nodes, err := c.Nodes(ctx)
	runs := func(n client.NodeInfo) bool {
		return n.Name == node && (n.Status == membership.StatusAlive.String() || n.Status == membership.StatusLeaving.String())
	}
	if err != nil || !slices.ContainsFunc(nodes.Nodes, runs) {
		return nil, err
	}
	return []string{"its confirmation of the drain"}, nil
}

// drainOf returns the drain of a node, which is zero if the node does not drain.
func drainOf(all []kithtype.Drain, node string) kithtype.Drain {
	if i := slices.IndexFunc(all, func(d kithtype.Drain) bool { return d.Node == node }); i >= 0 {
		return all[i]
	}
	return kithtype.Drain{}
}

// workNotes tells the user what a command waits for, when that has changed.
type workNotes struct {
	*app
	shown map[string]string // by node
	last  time.Time
}

func (n *workNotes) show(node string, work []string) {
	text := phrase.List(work)
	if len(work) == 0 || text == n.shown[node] || time.Since(n.last) < workNotePause {
		return
	}

	if n.shown == nil {
		n.shown = make(map[string]string)
	}
	n.shown[node], n.last = text, time.Now()
	n.note("%s: waiting for %s", node, text)
}

// showRemovals shows the work for which the removal of these nodes waits, until ctx ends.
func (a *app) showRemovals(ctx context.Context, c *client.Client, nodes []string) {
	notes := workNotes{app: a, last: time.Now()}
	for wakeup.Sleep(ctx, drainPoll) {
		all, _ := c.Drains(ctx) // the removal itself reports an agent that fails
		for _, node := range nodes {
			if d := drainOf(all, node); d.Leaves() && !d.Removable {
				notes.show(node, d.Work)
			}
		}
	}
}

func (a *app) undrainCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "undrain NODE",
		GroupID: groupNode,
		Short:   "let a drained node work again",
		Long: `Ends "kith drain". NODE gets calls and its share of shards again. Leaders stay where they
are, unless their group uses preemption. A node goes on draining while one of its checks
fails, or while it is being removed; "kith nodes" shows that.`,
		Example: `  kith undrain web-2`,
		Args:    cobra.ExactArgs(1),
	}
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		if err := c.Undrain(ctx, args[0]); err != nil {
			return err
		}
		return a.print(struct {
			Node string `json:"node"`
		}{args[0]}, func() { a.say("%s is no longer drained", args[0]) })
	})
}

// printDrains prints the part of kith status about the nodes that drain.
func (a *app) printDrains(all []kithtype.Drain) {
	var lines []string
	for _, d := range all {
		line := d.Node + ": " + d.Reason
		if len(d.Work) > 0 {
			line += "; it has yet to hand over or finish " + phrase.List(d.Work)
		}
		lines = append(lines, line)
	}
	a.printList("draining", a.firstRows(lines))
}
