package kithtype

import "time"

// ConsensusStatus describes a node's part in Raft. It is updated 20 times per second.
type ConsensusStatus struct {
	// ClusterID identifies the Raft group. It is "" before the bootstrap.
	ClusterID string `json:"cluster_id"`
	// State is one of:
	//
	//   - "bootstrapping" or "joining", before the node has a replica of the state;
	//   - "leader", "follower", "candidate", "learner", "observer" or "stalled", once it has a
	//     replica;
	//   - "not a member", "lost" or "halted", if it takes no part in Raft.
	State string `json:"state"`
	// Waiting names the peers that the bootstrap waits for, each with the reason.
	Waiting []string `json:"waiting,omitempty"`
	// Term is the node's current Raft term.
	Term uint64 `json:"term"`
	// Leader is the leader's name, "" if there is none.
	Leader string `json:"leader"`
	// RaftID identifies this node in the Raft group. A node that loses its state gets a new ID.
	RaftID uint64 `json:"raft_id"`
	// Members are the members of the Raft group, sorted by Raft ID.
	Members []ConsensusMember `json:"members"`
	// Observer reports whether this node is an observer. An observer's RaftID is 0.
	Observer bool `json:"observer,omitempty"`
	// Feeder is the name of the voter that sends this observer the log, or "" while no voter does.
	Feeder string `json:"feeder,omitempty"`
	// Observers are the observers that the cluster has registered, sorted by name.
	Observers []ConsensusObserver `json:"observers,omitempty"`

	// Applied is the index of the last log entry that this node has applied.
	Applied uint64 `json:"applied"`
	// Committed is the highest log index that this node knows to be committed.
	Committed uint64 `json:"committed"`
	// Revision is the revision of the last change that this node has applied.
	Revision uint64 `json:"revision"`
	// Keys is the number of keys.
	Keys int `json:"keys"`
	// StateBytes is the size of the state that counts towards StateQuota.
	StateBytes int64 `json:"state_bytes"`
	// LogBytes is the size of the log on disk.
	LogBytes int64 `json:"log_bytes"`
	// SnapshotBytes is the size of the latest snapshot on disk.
	SnapshotBytes int64 `json:"snapshot_bytes"`
	// SnapshotIndex is the index of the last log entry in that snapshot.
	SnapshotIndex uint64 `json:"snapshot_index"`

	// SyncP50 is the median of recent fsync times.
	SyncP50 time.Duration `json:"-"`
	// SyncP99 is the 99th percentile of recent fsync times.
	SyncP99 time.Duration `json:"-"`
	// Syncs is the number of fsyncs since the log was opened.
	Syncs uint64 `json:"syncs"`
	// SyncTime is the total duration of those fsyncs.
	SyncTime time.Duration `json:"-"`
	// SlowSyncs is how many of those fsyncs took more than 100 ms.
	SlowSyncs uint64 `json:"-"`

	// StateQuota is the limit of StateBytes; see [Limits].
	StateQuota int64 `json:"state_quota"`
	// Counts has the numbers of sessions, locks and groups.
	Counts

	// Ticked is when this node's Raft loop last ran, zero before there is a replica. The loop runs
	// 20 times per second, unless the node is stalled.
	Ticked time.Time `json:"-"`
	// Stalled is how long the Raft loop or the disk has made no progress, or 0 if that is less than
	// three seconds. While Stalled is not 0, State is "stalled", Leader is "", and Problem names
	// the cause. The other fields may still have their values from before the stall.
	Stalled time.Duration `json:"stalled_ns,omitzero"`
	// Behind is how long this node has known of committed entries that it has not applied, 0 if
	// that is less than three seconds. Local reads and watches on this node return data that is at
	// least that old.
	Behind time.Duration `json:"behind_ns,omitzero"`
	// WriteWait is how long writes through this node have been stuck: there is a leader, but none
	// of them has been committed. It stays 0 for the first five seconds of the wait, or longer if
	// the writes have large values.
	WriteWait time.Duration `json:"write_wait_ns,omitzero"`
	// Overloaded reports whether writes wait for seconds at the leader, because they arrive faster
	// than a majority can store them. This node is not at fault, so WriteWait stays 0.
	Overloaded bool `json:"overloaded,omitempty"`
	// SchedulingDelay is how long this node waits for a processor each time that a message arrives,
	// usually because the program keeps all processors busy. It is 0 below 15 ms.
	SchedulingDelay time.Duration `json:"scheduling_delay_ns,omitzero"`
	// StretchedTTL is the TTL of this node's session while it is stretched beyond
	// Config.SessionTTL, and 0 otherwise. If the node fails silently, other nodes wait that long
	// for its locks.
	StretchedTTL time.Duration `json:"stretched_ttl_ns,omitzero"`
	// StretchedBy names the slow node that causes this node to stretch its session's TTL, and
	// StretchCause describes why that node is slow. Both fields are set even if this node has no
	// session at the moment. Both are "" if there is no need to stretch, or if this node does not
	// know the cause.
	StretchedBy  string `json:"stretched_by,omitempty"`
	StretchCause string `json:"stretch_cause,omitempty"`
	// Queue describes the writes that wait on this node.
	Queue WriteQueue `json:"-"`
	// Stranded names the learners and observers that can reach this voter but not the leader,
	// sorted.
	Stranded []string `json:"stranded,omitempty"`
	// DiskFull reports whether the node waits for space on its disk, or for another resource that
	// it needs to write its log.
	DiskFull bool `json:"disk_full,omitempty"`
	// AgreedTime is this node's estimate of the cluster's clock, in milliseconds. TTLs are measured
	// by that clock. The estimate can step back after an outage.
	AgreedTime uint64 `json:"-"`
	// Pending says what the leader waits for before it changes the members. Only the leader sets it.
	Pending []string `json:"pending,omitempty"`
	// RefusalsForged is set after a false crash report: a node was reported as crashed because
	// connections to it were refused, but the node turned out to be alive. From then on, sessions
	// of crashed nodes end by timeout, until you call kith.Node.TrustRefusals.
	RefusalsForged bool `json:"refusals_forged,omitempty"`
	// UndetectableCrashes maps the names of nodes to the reason why the cluster might not detect
	// their crash, such as a proxy. The locks of such a node may then stay held for the session's
	// TTL. A voter reports on all nodes, and any other node only on itself.
	UndetectableCrashes map[string]string `json:"undetectable_crashes,omitempty"`
	// FeatureLevel is the cluster's feature level, 0 before there is a replica. A node whose
	// release does not support this level cannot be a member.
	FeatureLevel uint64 `json:"feature_level,omitzero"`
	// Problem says what keeps the node from working, "" if nothing does.
	Problem string `json:"problem,omitempty"`
}

// Counts has the numbers of sessions, locks and groups in the replicated state.
type Counts struct {
	// Sessions is the number of open sessions, of nodes and of clients.
	Sessions int `json:"sessions"`
	// Locks is the number of locks that are held.
	Locks int `json:"locks"`
	// LockWaiters is the number of callers that wait for a lock.
	LockWaiters int `json:"lock_waiters"`
	// Groups is the number of groups that have members.
	Groups int `json:"groups"`
}

// ConsensusObserver is an observer that the cluster has registered. For a few seconds after an
// observer was replaced, the old and the new one can both be listed, with the same name.
type ConsensusObserver struct {
	// Name is the observer's name.
	Name string `json:"name"`
	// Addr is the observer's control address, IP:PORT.
	Addr string `json:"addr"`
	// MessagePort is the observer's message port, or 0 if it receives no messages.
	MessagePort uint16 `json:"message_port,omitzero"`
	// Incarnation identifies this run of the observer, and changes with every start.
	Incarnation Incarnation `json:"incarnation"`
}

// ConsensusMember is one member of the Raft group, as the reporting node sees it. A member that is
// neither a voter nor a learner was admitted and does not take part yet.
type ConsensusMember struct {
	// Name is the member's name in the peers list.
	Name string `json:"name"`
	// RaftID identifies the member in the Raft group.
	RaftID uint64 `json:"raft_id"`
	// PID is the member's precedence ID.
	PID uint32 `json:"pid"`
	// Zone is the member's zone, "" if it has none or this node has not heard of it.
	Zone string `json:"zone,omitempty"`
	// Voter reports whether the member votes.
	Voter bool `json:"voter"`
	// Learner reports whether the member has a full copy of the state and no vote.
	Learner bool `json:"learner"`
	// Connected reports whether this node has a connection to the member. Between voters, and
	// between the leader and a learner, the member must also have been heard from recently. So
	// Connected is false for a member that is paused or waits for its disk. Nodes that do not vote
	// are never connected to each other.
	Connected bool `json:"connected"`
	// FeatureLevel is the highest level that the member supports, 0 without a connection to it.
	FeatureLevel uint64 `json:"feature_level,omitzero"`

	// Match is the last log index that the member is known to have. Only the leader sets it.
	Match uint64 `json:"match,omitzero"`
	// Lag is the number of log entries that the member lacks. Only the leader sets it.
	Lag uint64 `json:"lag,omitzero"`
	// Active reports whether the member has answered recently. Only the leader sets it.
	Active bool `json:"active,omitzero"`
	// Verdict is the leader's assessment of the member: "works", "lags" (it stores entries seconds
	// after the majority does), "stuck" (it answers, but stores nothing) or "silent". Only the leader sets it.
	Verdict string `json:"verdict,omitempty"`
	// Cause says why the member is stuck, and what to check.
	Cause string `json:"cause,omitempty"`
	// Failing is how long the member has been stuck or silent under this leader.
	Failing time.Duration `json:"failing_ns,omitzero"`
	// Reach is the number of voters that this member can reach, including itself, according to its
	// last report. It is 0 if that is unknown. Only the leader sets it, and only for the other
	// voters.
	Reach int `json:"reach,omitzero"`
	// SchedulingDelay is the scheduling delay that the member has reported to this node, or 0.
	SchedulingDelay time.Duration `json:"scheduling_delay_ns,omitzero"`
	// SnapshotSent is how many bytes of a snapshot the member has received so far.
	SnapshotSent int64 `json:"snapshot_sent,omitzero"`
	// SnapshotTotal is the size of that snapshot, 0 if the member is not receiving one.
	SnapshotTotal int64 `json:"snapshot_total,omitzero"`
}

// WriteQueue describes the commands that a node has accepted and not yet sent to the leader. The
// totals restart at 0 when the node starts, or returns as a new member.
type WriteQueue struct {
	// Waiting is the number of commands in the queue.
	Waiting int
	// WaitingBytes is their size.
	WaitingBytes int
	// Delay is how long the oldest of them has waited.
	Delay time.Duration

	// Sent is the total number of commands that have left the queue for the leader.
	Sent uint64
	// WaitTime is the total time that the sent commands have waited.
	WaitTime time.Duration
	// Dropped is the total number of commands whose callers gave up before they were sent.
	Dropped uint64
	// Refused is the total number of commands that failed with ErrOverloaded.
	Refused uint64
}
