package state

import "errors"

// Feature is the newest feature level that this release can apply (S9). A release that adds a
// command, a field or a rule to the log or to snapshots raises it, and uses the addition only in
// clusters that have reached that level.
const Feature = 2

// ObserverFeature is the feature level from which a cluster can have observers.
const ObserverFeature = 2

// ErrNewer is matched by errors about entries and snapshots that a newer release may have written.
var ErrNewer = errors.New("unknown to this release")
