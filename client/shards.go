package client

import "context"

// ShardSets is the reply to GET /shards.
type ShardSets struct {
	// Sets are the sets of shards that have workers, sorted by name.
	Sets []ShardSet `json:"sets"`
}

// ShardSet describes a set of shards. It is the reply to GET /shards/{name}.
type ShardSet struct {
	// Name is the name of the set.
	Name string `json:"name"`
	// Count is the number of its shards.
	Count int `json:"count"`
	// Workers are in the order in which they joined. The first worker assigns the shards.
	Workers []ShardWorker `json:"workers"`
	// Owners has the indexes of the shards of each node that owns any, by the name of the node.
	Owners map[string][]int `json:"owners"`
	// Shards are sorted by index. [ShardSets] lists only shards that are moving, draining, slow to
	// load, quarantined, or without an owner.
	Shards []ShardInfo `json:"shards"`
	// Blocked says why shards get no owner and what to do about it, "" if nothing keeps them from
	// the workers.
	Blocked string `json:"blocked,omitempty"`
}

// ShardWorker describes a worker of a set.
type ShardWorker struct {
	// Node is the node that the worker runs on, or the agent of a worker that is a client.
	Node string `json:"node"`
	// Client is the ID of that client, as [Client.Sessions] lists it, or "".
	Client string `json:"client,omitempty"`
	// Token identifies the worker.
	Token uint64 `json:"token"`
	// Weight determines its share of the shards.
	Weight int `json:"weight"`
	// Owned is the number of shards that it has, and Planned the number that the plan assigns to
	// it.
	Owned   int `json:"owned"`
	Planned int `json:"planned"`
	// Leaving means that it hands all its shards over.
	Leaving bool `json:"leaving"`
	// Age is the time since it joined.
	Age Millis `json:"age_ms"`
	// MaxShards is the most shards that it takes, 0 for any number.
	MaxShards int `json:"max_shards,omitempty"`
	// Failing means that its shards keep failing, so it gets no further shards.
	Failing bool `json:"failing,omitempty"`
	// Unreachable means that the other workers cannot call its node, so it hands its shards over.
	Unreachable bool `json:"unreachable,omitempty"`
	// Drained means that its node is drained; see [Client.DrainShards].
	Drained bool `json:"drained,omitempty"`
	// Error is the last error of its function, if it is failing or a shard has failed there recently.
	Error string `json:"error,omitempty"`
}

// ShardInfo describes one shard.
type ShardInfo struct {
	// Index is the number of the shard, from 0.
	Index int `json:"index"`
	// Owner is the node that owns it, "" if there is none.
	Owner string `json:"owner,omitempty"`
	// Token is the owner's fencing token.
	Token uint64 `json:"token,omitempty"`
	// Age is how long the owner has had the shard.
	Age Millis `json:"age_ms,omitzero"`
	// Successor is the node that takes over if the owner fails, "" if there is none.
	Successor string `json:"successor,omitempty"`
	// Planned is the node that is to own the shard, "" while there is no plan.
	Planned string `json:"planned,omitempty"`
	// Moving means that the shard has an owner, and is to go to another worker.
	Moving bool `json:"moving,omitempty"`
	// Draining is how long the owner has been draining the shard. It is 0 in the first second.
	Draining Millis `json:"draining_ms,omitzero"`
	// Loading is how long the owner has been loading the shard. It is 0 within the time limit.
	Loading Millis `json:"loading_ms,omitzero"`
	// Failed is the number of workers on which the shard has failed recently.
	Failed int `json:"failed,omitempty"`
	// Suspect means that its owners keep dying, so it is tried apart from other such shards.
	Suspect bool `json:"suspect,omitempty"`
	// Quarantine says why the shard is quarantined, "" if it is not. NextTrial is the time until it
	// is tried again.
	Quarantine string `json:"quarantine,omitempty"`
	NextTrial  Millis `json:"next_trial_ms,omitzero"`
}

// ShardOwner is the reply to GET /shard-of/{name}.
type ShardOwner struct {
	// Index is the shard that the key belongs to.
	Index int `json:"index"`
	// Owner is the node that owns the shard, "" if there is none at the moment.
	Owner string `json:"owner,omitempty"`
	// Token is the owner's fencing token.
	Token uint64 `json:"token,omitempty"`
}

// ShardSets describes all sets of shards that have workers.
func (c *Client) ShardSets(ctx context.Context) ([]ShardSet, error) {
	var all ShardSets
	_, err := c.decode(ctx, request{op: "list shards", path: "/shards", query: c.reading()}, &all)
	return all.Sets, err
}

// ShardSet describes a set with all its shards. If it has no workers, the error is
// shard.ErrNoWorkers.
func (c *Client) ShardSet(ctx context.Context, name string) (set ShardSet, err error) {
	r := request{op: "describe shards", name: name, path: namePath("/shards/", name), query: c.reading()}
	_, err = c.decode(ctx, r, &set)
	return set, err
}

// ShardOf returns the shard of a set that a key belongs to, and its owner. If the set has no
// workers, its count is unknown, and the error is shard.ErrNoWorkers.
func (c *Client) ShardOf(ctx context.Context, name, key string) (owner ShardOwner, err error) {
	r := request{op: "find the owner in shards", name: name, path: namePath("/shard-of/", name), query: c.reading()}
	r.query.Set("key", key)
	_, err = c.decode(ctx, r, &owner)
	return owner, err
}

// CallShard sends a request to the owner of the key's shard, like shard.Set.Call, and returns the
// reply. It waits while the shard moves. The handler runs at most once. Of the options, only Header
// and Timeout are allowed.
//
// It fails with the same errors as shard.Set.Call. If the set has no workers, CallShard does not
// wait for any.
func (c *Client) CallShard(ctx context.Context, name, key string, body []byte, o CallOptions) (Reply, error) {
	return c.ShardCaller(name).Call(ctx, key, body, o)
}
