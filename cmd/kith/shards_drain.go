package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/wakeup"
)

const (
	// defaultDrainWait is how long kith shards drain waits for the moves.
	defaultDrainWait = 2 * time.Minute
	drainPoll        = 250 * time.Millisecond
)

func (a *app) shardsDrainCommand() *cobra.Command {
	wait := defaultDrainWait
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "move all shards away from a node",
		Long: `Makes the workers of all sets on NODE hand their shards over, and waits until they have.
It works through any agent. NODE gets no shards until "kith shards undrain", also after
a restart. That ends 45 minutes after a peer was removed or an observer has stopped.

A shard that no other worker can take stays where it runs. The exit code is 1 if
NODE still has shards after --wait. It is drained all the same.`,
		Example: `  kith shards drain web-2
  kith shards drain web-2 --wait 0`,
		Args: cobra.ExactArgs(1),
	}
	timeFlag(cmd.Flags(), &wait, "wait", "wait at most this `time` for the moves; 0: do not wait (default "+wait.String()+")")

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		nodes, err := c.DrainShards(ctx, args[0])
		if err == nil && wait > 0 {
			err = awaitDrained(ctx, c, args[0], wait)
		}
		if err != nil {
			return err
		}
		return a.print(client.DrainedNodes{Nodes: nodes}, func() { a.say("%s is drained", args[0]) })
	})
}

// awaitDrained waits until a node has no shards.
func awaitDrained(ctx context.Context, c *client.Client, node string, wait time.Duration) error {
	for deadline := time.Now().Add(wait); ; {
		sets, err := c.ShardSets(ctx)
		if err != nil {
			return fmt.Errorf("%s is drained, but its shards are unknown: %w", node, err)
		}

		var left []string
		for _, set := range sets {
			if n := len(set.Owners[node]); n > 0 {
				left = append(left, fmt.Sprintf("%s of %q", phrase.Count(n, "shard"), set.Name))
			}
		}

		switch {
		case left == nil:
			return nil
		case time.Now().After(deadline):
			return &exitError{exitFailed, fmt.Errorf(
				"%s is drained, but still has %s: they move when another worker has room and does not fail; `kith shards` lists the moves",
				node, phrase.Some(left))}
		case !wakeup.Sleep(ctx, drainPoll):
			return context.Cause(ctx)
		}
	}
}

func (a *app) shardsUndrainCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "undrain NODE",
		Short:   "let a drained node have shards again",
		Long:    `Ends "kith shards drain". The workers on NODE get their share again.`,
		Example: `  kith shards undrain web-2`,
		Args:    cobra.ExactArgs(1),
	}
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		nodes, err := c.UndrainShards(ctx, args[0])
		if err != nil {
			return err
		}
		return a.print(client.DrainedNodes{Nodes: nodes}, func() { a.say("%s takes shards again", args[0]) })
	})
}
