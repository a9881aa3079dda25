package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/peers"
)

func (a *app) peersKeepCommand() *cobra.Command {
	ef := editFlags{confirm: awaitMembers}
	cmd := &cobra.Command{
		Use:   "keep NAME...",
		Short: "remove all other peers from the list of the cluster",
		Long: `Removes all peers but the named ones, as "kith peers remove" does for one. It succeeds if
there are no others, so a script can repeat it. Each NAME must be in the list. Ask a node
that stays: then the command returns when the others have no votes any more. Stop their
nodes afterwards: the change needs their votes.

This also ends the wait for the nodes that most lists omit.`,
		Example: `  kith peers keep alpha
  kith peers keep alpha bravo charlie --api 10.0.0.1:2033 --token-file token`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return a.editPeers(cmd.Context(), ef, false, func(list *peers.Peers) error { return keepPeers(list, names) })
		},
	}
	ef.add(cmd.Flags())
	a.agentFlags(cmd.Flags())
	return cmd
}

// keepPeers removes all peers from list but those with these names.
func keepPeers(list *peers.Peers, names []string) error {
	for _, name := range names {
		if _, err := list.Get(name); err != nil {
			return unknownPeer(err, list)
		}
	}

	for _, p := range list.Sorted() {
		if slices.Contains(names, p.Name) {
			continue
		}
		if err := list.Remove(p.Name); err != nil {
			return err
		}
	}
	return nil
}

// awaitMembers waits, for half a minute at most, until the cluster has only the members in list. It
// does not wait if the agent itself was removed, because a removed agent may never learn the
// result.
func awaitMembers(ctx context.Context, c *client.Client, list *peers.Peers) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()

	removed := func(name string) bool {
		_, err := list.Get(name)
		return err != nil
	}
	for {
		s, err := c.Status(ctx)
		if err != nil || s.Consensus == nil || removed(s.Name) {
			return err
		}

		left := ""
		for _, m := range s.Consensus.Members {
			if removed(m.Name) {
				left = m.Name
			}
		}
		if left == "" {
			return nil
		}
		if !wakeup.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("%s is still a member: keep its node running, and see kith status", left)
		}
	}
}
