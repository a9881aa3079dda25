package kithtype

import "time"

// BackupStatus describes the scheduled backups of a cluster, as one node knows them.
type BackupStatus struct {
	// Every is the interval of this node or, if it makes no backups, of the one that made the last.
	Every time.Duration `json:"every_ns"`
	// Age is the time since the last backup began. Without one, it is how long this node has waited.
	Age time.Duration `json:"age_ns"`

	// Time is when the last backup began, zero if there is none.
	Time time.Time `json:"time,omitzero"`
	// Node is the node that made it.
	Node string `json:"node,omitempty"`
	// Path is its file on that node.
	Path string `json:"path,omitempty"`
	// Bytes is its size.
	Bytes int64 `json:"bytes,omitempty"`

	// Error says why the last attempt of this node failed, "" if it did not.
	Error string `json:"error,omitempty"`
	// Failures counts the failed attempts of this node since it started.
	Failures uint64 `json:"failures"`
}
