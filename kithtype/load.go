package kithtype

// Load describes how busy a node is, and who causes the load.
type Load struct {
	// Processors is the share of its processors (GOMAXPROCS) that the process has used in the last ten
	// seconds, from 0 to about 1. It is 0 if that is unknown.
	Processors float64 `json:"processors,omitzero"`
	// Disk is the share of that time in which the node has waited for fsyncs.
	Disk float64 `json:"disk,omitzero"`
	// Queues names the queues in which work has waited, or was refused, for most of that time. The
	// names are "writes", "uploads", "listings", "requests" and "calls".
	Queues []string `json:"queues,omitempty"`
	// Usage names the heaviest users of the node.
	Usage Usage `json:"usage,omitzero"`
}

// Usage lists the ten heaviest users of each kind in the last minute, the heaviest first. Calls
// count whether or not they succeed.
type Usage struct {
	// Nodes counts the writes that each node was asked to make, including locks and sessions.
	Nodes []Consumer `json:"nodes,omitempty"`
	// Clients counts the HTTP requests of each client. A name consists of the client's ID or
	// program, and its address.
	Clients []Consumer `json:"clients,omitempty"`
	// Prefixes counts the writes, and the reads over HTTP, for key prefixes of one or two levels.
	Prefixes []Consumer `json:"prefixes,omitempty"`
	// Shards counts the journal writes of each shard, plus an estimate of its calls by key. A name
	// has the form "set/index".
	Shards []Consumer `json:"shards,omitempty"`
	// Handlers counts the calls that were waiting for each backlogged handler at the last check. It
	// is set only while [Load].Queues contains "calls".
	Handlers []Consumer `json:"handlers,omitempty"`
}

// Consumer is one entry of a [Usage]. If there are very many names, the counts of light users can be
// too low.
type Consumer struct {
	// Name is cut after 200 bytes, unless it names a handler.
	Name string `json:"name"`
	// Calls is the number of calls.
	Calls int64 `json:"calls"`
	// Bytes is the size of their values or bodies.
	Bytes int64 `json:"bytes"`
}
