// Package usage counts a node's work of the last minute by client, key prefix and shard, and
// measures its queues. Its memory is bounded, whatever names occur.
package usage

import (
	"strings"
	"sync/atomic"

	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtype"
)

// Header is a message header that, with any value, asks for a checkup that names the heaviest
// users. Gateways do not forward headers. So their clients, which may not be allowed to read keys,
// cannot ask for these names.
const Header = "kith-usage"

// Meter has the counters of a node. The zero value is ready to use, and safe for concurrent use.
type Meter struct {
	// Clients has the HTTP requests by client, and Shards the calls and journal writes by "set/index".
	Clients, Shards Ranking
	// Routes has the HTTP requests by route and status.
	Routes Routes
	// Requests, Uploads and Listings are the queues of the HTTP API.
	Requests, Uploads, Listings Queue
	// Reads counts the linearizable reads.
	Reads atomic.Uint64

	prefixes Ranking
	writes   Ranking // under one name
}

// Of returns the meter of a node's replica. For anything else it returns a new one.
func Of(replica any) *Meter {
	if r, ok := replica.(interface{ Meter() *Meter }); ok {
		return r.Meter()
	}
	return new(Meter)
}

// AddCommand counts a command that the node was asked to commit, whether or not it succeeds. A
// transaction is attributed to its first key.
func (m *Meter) AddCommand(cmd *statepb.Command) {
	ops, bytes := cmd.GetTxn().GetThen(), 0
	if len(ops) == 0 {
		ops = cmd.GetTxn().GetOtherwise()
	}
	for _, op := range ops {
		bytes += len(op.GetValue())
	}

	m.writes.Add("", bytes)
	if len(ops) > 0 {
		m.AddKey(ops[0].GetKey(), bytes)
	}
}

// AddKey counts a call about a key, or a listing of a prefix. The call is attributed to each of the
// key's first two levels, because either level may be the prefix that many keys share.
func (m *Meter) AddKey(key string, bytes int) {
	if shard, ok := shardOfJournal(key); ok {
		m.Shards.Add(shard, bytes)
		return
	}

	first := levelEnd(key)
	if first == 0 { // "job-17" counts for "job-"
		m.prefixes.Add(strings.TrimRight(key, "0123456789"), bytes)
		return
	}

	m.prefixes.Add(key[:first], bytes)
	if second := levelEnd(key[first:]); second > 0 {
		m.prefixes.Add(key[:first+second], bytes)
	}
}

// levelEnd returns the length of the first level of a key with its separator, 0 if there is none.
func levelEnd(key string) int {
	for i := 1; i < len(key); i++ {
		if key[i] == '/' || key[i] == ':' {
			return i + 1
		}
	}
	return 0
}

// shardOfJournal returns "set/index" for a key kith/journals/set/count/index/….
func shardOfJournal(key string) (string, bool) {
	rest, ok := strings.CutPrefix(key, "kith/journals/")
	if !ok {
		return "", false
	}

	set, rest, _ := strings.Cut(rest, "/")
	_, rest, _ = strings.Cut(rest, "/")
	index, _, ok := strings.Cut(rest, "/")
	return strings.ReplaceAll(set, "%2F", "/") + "/" + index, ok
}

// Rotate forgets the oldest part of the minute. Call it once in each [Period].
func (m *Meter) Rotate() {
	for _, r := range []*Ranking{&m.Clients, &m.Shards, &m.prefixes, &m.writes} {
		r.rotate()
	}
}

// Usage returns the heaviest users of the last minute. The node itself appears under this name.
func (m *Meter) Usage(node string) kithtype.Usage {
	u := kithtype.Usage{Nodes: m.writes.top(), Clients: m.Clients.top(), Prefixes: m.prefixes.top(), Shards: m.Shards.top()}
	for i := range u.Nodes {
		u.Nodes[i].Name = node
	}
	return u
}

// Sum returns the heaviest users of several nodes together.
func Sum(nodes []kithtype.Usage) (sum kithtype.Usage) {
	for _, u := range nodes {
		sum.Nodes = append(sum.Nodes, u.Nodes...)
		sum.Clients = append(sum.Clients, u.Clients...)
		sum.Prefixes = append(sum.Prefixes, u.Prefixes...)
		sum.Shards = append(sum.Shards, u.Shards...)
		sum.Handlers = append(sum.Handlers, u.Handlers...)
	}
	return kithtype.Usage{
		Nodes: top(sum.Nodes), Clients: top(sum.Clients), Prefixes: top(sum.Prefixes), Shards: top(sum.Shards), Handlers: top(sum.Handlers),
	}
}
