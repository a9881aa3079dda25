package consensus

import "github.com/kith-go/kith/internal/raft/consensus/timeouts"

const tickInterval = timeouts.Tick
