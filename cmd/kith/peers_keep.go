package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/peers"
)

func (a *app) peersKeepCommand() *cobra.Command {
	var ef editFlags
	cmd := &cobra.Command{
		Use:   "keep NAME...",
		Short: "remove all other peers from the list of the cluster",
		Long: `Removes all peers but the named ones, as "kith peers remove" does for one. It succeeds if
there are no others, so a script can repeat it. Each NAME must be in the list. Stop the
nodes of the other peers afterwards: the change needs their votes.`,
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
