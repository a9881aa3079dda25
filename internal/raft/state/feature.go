package state

import (
	"errors"
	"slices"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Feature is the newest feature level that this release can apply (S9). A release that adds a
// command, a field or a rule to the log or to snapshots raises it, and uses the addition only in
// clusters that have reached that level.
const Feature = 6

// DefaultFeature is the highest level that a cluster reaches by its bootstrap or with time. Only a
// command that needs a higher one raises it further, so other clusters can return to earlier releases.
const DefaultFeature = 5

// ObserverFeature is the feature level from which a cluster can have observers.
const ObserverFeature = 2

// PrefixFeature is the feature level from which transactions can have conditions on prefixes.
const PrefixFeature = 3

// ReserveFeature is the feature level from which nodes have a reserve of each limit, and old events
// give way. It changes no format.
const ReserveFeature = 4

// StretchFeature is the feature level from which the TTL of a node's session can change (S11).
const StretchFeature = 5

// CounterFeature is the feature level from which transactions can add to the value of a key.
const CounterFeature = 6

// RequiredFeature returns the feature level that a command needs, and what needs it, in the plural.
// Below that level it must not be proposed, since it would halt nodes of earlier releases. It returns
// 0 for commands that all nodes can send at any time, and for those that never raise the level.
func RequiredFeature(cmd *statepb.Command) (level uint64, what string) {
	t := cmd.GetTxn()
	if slices.ContainsFunc(t.GetThen(), isAdd) || slices.ContainsFunc(t.GetOtherwise(), isAdd) {
		return CounterFeature, "counters"
	}

	for _, c := range t.GetConditions() {
		if c.Test == statepb.Condition_PREFIX_UNCHANGED {
			return PrefixFeature, "conditions on prefixes"
		}
	}
	return 0, ""
}

// ErrNewer is matched by errors about entries and snapshots that a newer release may have written.
var ErrNewer = errors.New("unknown to this release")
