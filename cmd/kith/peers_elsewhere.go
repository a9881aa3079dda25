package main

import (
	"fmt"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/node/setup/locate"
)

// listElsewhere says where to edit the list of this machine's node, if that is not in the file that
// the search has found or would create. Otherwise it returns "". agent is nil if no node answers.
//
// A shell usually lacks the environment of a service, so the two can find different lists.
func listElsewhere(agent *localAgent, local locate.Local) string {
	switch {
	case agent.uses(local.File.Path):
		return ""
	case agent != nil && agent.status.Sync != nil:
		return fmt.Sprintf("%s takes its list from the server %s: edit the list there; to change its cluster at once, add --node %[1]s or --api ADDRESS",
			agent.status.Name, agent.status.Sync.URL)
	case agent != nil && agent.peers != "" && !agent.status.PeersLoaded.IsZero():
		return fmt.Sprintf("%s uses another file: to change its cluster, repeat the command with --file %s",
			agent.status.Name, phrase.Word(agent.peers))
	case agent == nil && local.List.Path != "" && local.List.Path != local.File.Path:
		return fmt.Sprintf("this machine has a list in %s: if its node has $PEERS_SYNC_URL, edit the list on that server; "+
			"otherwise name the node's file with --file", local.List.Path)
	}
	return ""
}
