package mutation

// Bugs in shards.
const (
	// ShardTrustPlan starts a shard when the plan says so, without waiting for its lock.
	ShardTrustPlan Kind = "shard-trust-plan"
	// ShardOutlivesSession keeps a shard running after its session has ended.
	ShardOutlivesSession Kind = "shard-outlives-session"
	// ShardCallRepeated sends a call by key again although it may have run.
	ShardCallRepeated Kind = "shard-call-repeated"
)
