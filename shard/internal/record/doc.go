// Package record defines what the workers of a set publish, and its encoding. It reads no clock and
// does no I/O.
//
// A set stores its state in the data of its slots, so nothing stays behind when the last worker has left:
//
//	each slot in the group of workers   a Worker, in the first line
//	the first slot in that group        also the Plan with its Ledger, in the second line
//	the first slot in a shard's lock    an Owner, once the shard has loaded or is slow
//
// Only the owner of a slot writes it. A worker's ID is the token of its slot in the group, so it
// changes with each session. The field Run holds the worker's first ID, which identifies the worker
// across sessions.
//
// The records are JSON. Nodes of several releases read them: add fields, never rename them. The
// decoders ignore unknown fields, and return the zero value for an invalid record.
package record
