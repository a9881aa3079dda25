package consensus

import "github.com/kith-go/kith/internal/raft/consensus/notify"

// Notifier reports changes of the state to subscribers. It outlives replicas.
type Notifier = notify.Notifier

// ClusterKey is the name under which the notifier reports changes of the members, the leader, the
// limits and the agreed peers list.
const ClusterKey = "\x00cluster"

// ObserversKey is the name under which the notifier reports that observers were added or removed.
const ObserversKey = "\x00observers"
