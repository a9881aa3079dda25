package kithtype

// Limits bound what the cluster stores. They are part of the replicated state, so they are the same
// on all nodes and survive restarts. When you set them, a zero field means the default.
//
// Clients cannot lock nodes out: however much they hold, nodes can take half of Sessions, of
// QueueSlots and of the quota of locks in addition.
type Limits struct {
	// StateBytes is the quota of all keys and values, with 160 bytes on top for each key; the
	// default is 1 GiB. Locks, groups and sessions may use an eighth of it in addition, so
	// they work when the keys are at their quota. All of it is in the memory of every node.
	StateBytes uint64 `json:"state_bytes"`
	// KeyBytes bounds the name of a key. The default is 1 KiB, the maximum 16 KiB.
	KeyBytes uint64 `json:"key_bytes"`
	// ValueBytes bounds the value of a key. The default is 1 MiB. It can be set to up to 16 MiB,
	// but no value reaches 8 MiB: that is kv.MaxTxn, the limit for a write with its key and conditions.
	ValueBytes uint64 `json:"value_bytes"`
	// TxnOps bounds the conditions, and the operations, of one transaction. The default is 128.
	TxnOps uint64 `json:"txn_ops"`

	// HistoryEvents bounds the number of changes that are kept for watchers. The default is 16384.
	HistoryEvents uint64 `json:"history_events"`
	// HistoryBytes bounds the size of those changes. The default is 8 MiB.
	HistoryBytes uint64 `json:"history_bytes"`

	// QueueSlots bounds the holders and waiters of one lock, and the members of one group. The
	// default is 65536.
	QueueSlots uint64 `json:"queue_slots"`
	// Sessions bounds the open sessions. The default is 65536.
	Sessions uint64 `json:"sessions"`
	// Events bounds the events that are remembered. The default is 65536. The oldest ones are also
	// forgotten when the quota of locks has no room for them.
	Events uint64 `json:"events"`
}
