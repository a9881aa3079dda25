package kithtype

import "time"

// BackupStatus describes the scheduled backups of a cluster, as one node knows them.
type BackupStatus struct {
	// Every is this node's backup interval. If this node makes no backups, it is the interval of the
	// node that made the last backup.
	Every time.Duration `json:"every_ns"`
	// Age is the time since the last backup began. If there is no backup yet, it is how long this
	// node has waited for the first.
	Age time.Duration `json:"age_ns"`

	// Time is when the last backup began, zero if there is none.
	Time time.Time `json:"time,omitzero"`
	// Node is the node that made the last backup.
	Node string `json:"node,omitempty"`
	// Path is the backup's file on that node.
	Path string `json:"path,omitempty"`
	// Bytes is the backup's size.
	Bytes int64 `json:"bytes,omitempty"`

	// Error says why the last attempt of this node failed, or is "" if that attempt succeeded.
	Error string `json:"error,omitempty"`
	// Failures counts the failed attempts of this node since it started.
	Failures uint64 `json:"failures"`
}
