package replica

import "time"

// These times are added to the configured ones; see kith's Node.Leave, httpapi.Serve and
// shard.Set.Run.
const (
	leaveTime  = 13 * time.Second
	apiTime    = 3 * time.Second
	shardsTime = 4 * time.Second
)

// logStopLimit logs the limit of a stop, and logs it again when a set of shards raises it: the functions
// of Go may open their sets at any time. It blocks until the stop begins.
func (r *Replica) logStopLimit() {
	logged, grown := r.host.ShardDrainTimeout()
	r.log.Info("started", "stop_limit", r.stopLimit(logged))

	for {
		select {
		case <-grown:
		case <-r.stopping.Done():
			return
		}

		if shards, _ := r.host.ShardDrainTimeout(); shards > logged {
			r.log.Info("a set of shards has raised the limit of a stop", "stop_limit", r.stopLimit(shards))
			logged = shards
		}
	}
}

// stopLimit returns how long a stop takes at most, without the program's deferred calls. It assumes
// that a load balancer will ask /readyz. The argument shards is the longest drain timeout of the node's
// sets, 0 without sets.
func (r *Replica) stopLimit(shards time.Duration) time.Duration {
	drain := max(r.node.DrainTimeout(), 0)
	accepted := max(r.linger(true)+r.cfg.stopTimeout(), drain+apiTime)
	limit := accepted + drain + leaveTime + max(drain, lastReplies)

	if shards > 0 {
		limit += shards + shardsTime
	}
	return limit
}
