package gossip

import (
	"fmt"

	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/membership"
)

// Record adds a change of another node to the timeline.
func Record(log *timeline.Log, c membership.Change) {
	text := map[membership.ChangeKind]string{
		membership.Joined:      "%s is alive",
		membership.Returned:    "%s is alive again",
		membership.Restarted:   "%s has restarted",
		membership.Left:        "%s has left",
		membership.Failed:      "%s does not answer any more",
		membership.Unreachable: "%s cannot be reached",
		membership.Reachable:   "%s can be reached again",
	}[c.Kind]
	if text != "" && !c.Member.Local {
		log.Add(timeline.Event{Kind: timeline.Peer, Text: fmt.Sprintf(text, c.Member.Name), Cause: c.Member.Reason})
	}
}
