package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
)

func (a *app) rttCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "rtt [FROM] TO",
		GroupID: groupMessages,
		Short:   "estimate the round trip time between two nodes",
		Long: `Prints the round trip time between two members as their network coordinates estimate it.
It sends nothing to them, and they need no connection to each other. Without FROM, it is
the time from the agent's node. "kith ping" measures instead.

Estimates are rough for about a minute after a start. Code 8 means that a name is unknown.
Code 1 means that a member has no coordinate: it has left or failed, or has just started.`,
		Example: `  kith rtt alpha bravo
  kith rtt bravo --json`,
		Args: cobra.RangeArgs(1, 2),
	}
	return a.asksAgent(cmd, a.estimateRTT)
}

func (a *app) estimateRTT(ctx context.Context, c *client.Client, names []string) error {
	if slices.Contains(names, "") {
		return usageError(errors.New("the name of a node is empty"))
	}

	from, to := "", names[len(names)-1]
	if len(names) == 2 {
		from = names[0]
	}

	estimate, err := c.EstimateRTT(ctx, from, to)
	if err != nil {
		return err
	}
	return a.printLine(estimate, func() string {
		return fmt.Sprintf("%s to %s: about %s", estimate.From, estimate.To, millis(time.Duration(estimate.RTT)))
	})
}
