package kithtype

// Load describes how busy a node is, and with whose work.
type Load struct {
	// Processors is the share of its processors (GOMAXPROCS) that the process has used in the last ten
	// seconds, from 0 to about 1. It is 0 if that is unknown.
	Processors float64 `json:"processors,omitzero"`
	// Disk is the share of that time in which the node has waited for fsyncs.
	Disk float64 `json:"disk,omitzero"`
	// Queues are those in which work has waited, or was refused, for most of that time: "writes",
	// "uploads", "listings", "requests" and "calls".
	Queues []string `json:"queues,omitempty"`
	// Usage names the heaviest users of the node.
	Usage Usage `json:"usage,omitzero"`
}

// Usage has the ten heaviest users of each kind in the last minute, the heaviest first. Calls count
// whether or not they succeed.
type Usage struct {
	// Nodes have the writes that they were asked to make, including locks and sessions.
	Nodes []Consumer `json:"nodes,omitempty"`
	// Clients have their HTTP requests. A name is the client ID or the program, and the address.
	Clients []Consumer `json:"clients,omitempty"`
	// Prefixes of one or two levels have the writes of their keys, and the reads over HTTP.
	Prefixes []Consumer `json:"prefixes,omitempty"`
	// Shards, named "set/index", have an estimate of their calls by key, and their journals' writes.
	Shards []Consumer `json:"shards,omitempty"`
	// Handlers have the calls that last waited for them, while [Load].Queues has "calls".
	Handlers []Consumer `json:"handlers,omitempty"`
}

// Consumer is one entry of a [Usage]. Among very many names, the counts of light ones can be too low.
type Consumer struct {
	// Name is cut after 200 bytes, unless it names a handler.
	Name string `json:"name"`
	// Calls is the number of calls.
	Calls int64 `json:"calls"`
	// Bytes is the size of their values or bodies.
	Bytes int64 `json:"bytes"`
}
