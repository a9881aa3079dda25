package replica

import "time"

// These times are added to the configured ones; see kith's Node.Leave, httpapi.Serve and
// shard.Set.Run.
const (
	leaveTime  = 13 * time.Second
	apiTime    = 3 * time.Second
	shardsTime = 4 * time.Second
)

// stopLimit returns how long a stop takes at most, without the program's deferred calls. It assumes
// that a load balancer will ask /readyz, and that the node runs every set of shards that it knows.
func (r *Replica) stopLimit() time.Duration {
	drain := max(r.node.DrainTimeout(), 0)
	accepted := max(r.linger(true)+r.cfg.stopTimeout(), drain+apiTime)
	limit := accepted + drain + leaveTime + max(drain, lastReplies)

	if shards := r.host.ShardDrainTimeout(); shards > 0 {
		limit += shards + shardsTime
	}
	return limit
}
