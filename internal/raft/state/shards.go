package state

import (
	"strconv"
	"strings"
)

// ShardPrefix begins the names of the locks and groups that package shard uses. There can be tens of
// thousands, so listings, counts and events leave them out, and so does the history.
// Package remote hides the queues of handles under it, too.
const ShardPrefix = "kith/shards/"

// DrainedPrefix, followed by the name of a node, is the key that marks the node as drained. The
// value is empty. The key outlasts the node's workers, and can be set without the node's help.
const DrainedPrefix = "kith/drained/"

// shardHistoryFeature is the feature level from which the history omits the locks and groups of
// shards (S9).
const shardHistoryFeature = 2

// ShardLock returns the name of the lock of a shard.
func ShardLock(set string, index int) string {
	var digits [20]byte // avoids an allocation
	return ShardPrefix + set + "/" + string(strconv.AppendInt(digits[:0], int64(index), 10))
}

// ShardOfLock is the inverse of ShardLock. It returns false for the names of other locks.
func ShardOfLock(name string) (set string, index int, ok bool) {
	rest, ok := strings.CutPrefix(name, ShardPrefix)
	set, number, found := strings.CutLast(rest, "/")
	if !ok || !found {
		return "", 0, false
	}

	index, err := strconv.Atoi(number)
	return set, index, err == nil
}

func isShardQueue(name string) bool { return strings.HasPrefix(name, ShardPrefix) }

// QueueBytes returns what a queue takes of the quota, from the length of its name, the number of its
// slots, and the length of their member names and data together.
func QueueBytes(name, slots, content int) int64 {
	return int64(name) + queueOverhead + int64(slots)*slotOverhead + int64(content)
}

// Size returns what the queue takes of the quota, 0 if it does not exist.
func (q Queue) Size() (size int64) {
	for _, s := range q.Slots {
		size += s.size()
	}
	if size == 0 {
		return 0
	}
	return size + queueSize(q.Name)
}
