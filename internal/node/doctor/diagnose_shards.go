package doctor

import (
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/shard"
)

// DiagnoseShards returns what is wrong with these sets.
func DiagnoseShards(sets []shard.Status) []kithtype.Finding {
	facts := &health.Node{Shards: sets}
	facts.Consensus = new(kithtype.ConsensusStatus)
	return health.Diagnose(health.Facts{Node: facts}).List()
}
