package main

import (
	"slices"

	"github.com/kith-go/kith/bench/harness"
)

// grid lists operations and the node that serves them. Each is measured with several numbers of
// callers.
var grid = []struct {
	op operation
	at harness.Variant
}{
	{puts, harness.Leader},
	{puts, harness.Follower},
	{reads, harness.Leader},
	{reads, harness.Follower},
	{localReads, harness.Follower},
	{lists, harness.Follower},
}

// isLibrary reports whether a system is a Raft library, around which this benchmark builds a store.
func isLibrary(name string) bool {
	return name == dragonboatName || name == tanName || name == hashicorpName
}

// supports reports whether the system is measured with an operation. NATS has no linearizable reads.
// Of the libraries only puts at the leader are measured, which leave least to the store around them.
// Lists only compare builds of kith.
func supports(sys *harness.System, op operation, at harness.Variant) bool {
	if isLibrary(sys.Name) {
		return op == puts && at == harness.Leader
	}
	if op == lists {
		return sys.Embedded
	}
	return sys.Name != "nats" || op != reads
}

func killName(path string) string { return "leader killed to first write" + path }

// wantKills reports whether a selected metric requires killing the leader of sys.
func wantKills(c harness.Filter, sys *harness.System) bool {
	return !isLibrary(sys.Name) && slices.ContainsFunc(c.PathsOf(sys), func(path string) bool { return c.Match(killName(path)) })
}
