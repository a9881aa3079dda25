package state

import "strings"

// ShardPrefix begins the names of the locks and groups that package shard uses. There can be tens of
// thousands, so listings, counts and events leave them out, and so does the history.
const ShardPrefix = "kith/shards/"

// shardHistoryFeature is the feature level from which the history leaves them out (S9).
const shardHistoryFeature = 2

func isShardQueue(name string) bool { return strings.HasPrefix(name, ShardPrefix) }
