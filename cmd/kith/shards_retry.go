package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
)

func (a *app) shardsRetryCommand() *cobra.Command {
	var indexes []int
	cmd := &cobra.Command{
		Use:   "retry NAME [SHARD…]",
		Short: "try shards in quarantine now",
		Long: `A shard that keeps failing or killing its owners is in quarantine, and is tried only
rarely. This ends the pause of the shards with these numbers, or of all in the set NAME.
They are tried one after the other. A shard that still kills its owner does so again.

It does not wait for the trials: "kith shards" shows them. The exit code is 8 if the set
has no workers.`,
		Example: `  kith shards retry tenants 17
  kith shards retry tenants`,
		Args: cobra.MatchAll(cobra.MinimumNArgs(1), func(_ *cobra.Command, args []string) error {
			for _, arg := range args[1:] {
				index, err := strconv.Atoi(arg)
				if err != nil {
					return fmt.Errorf("%q is not the number of a shard", arg)
				}
				indexes = append(indexes, index)
			}
			return nil
		}),
	}

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		retried, err := c.RetryShards(ctx, args[0], indexes...)
		if err != nil {
			return shardError(err)
		}

		return a.print(client.RetriedShards{Shards: retried}, func() {
			if len(retried) == 0 {
				a.say("nothing to retry: none of these shards is in quarantine")
			}
			for _, index := range retried {
				a.say("%s: shard %d is tried again", args[0], index)
			}
		})
	})
}
