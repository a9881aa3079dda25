package client

import (
	"context"

	"github.com/kith-go/kith/kithtype"
)

// Status is the reply to GET /status.
type Status struct {
	kithtype.Status
	// Healthy reports whether there are no problems.
	Healthy bool `json:"healthy"`
	// UptimeS is the time since the start of the node, in seconds.
	UptimeS float64 `json:"uptime_s"`
	// Sync describes the server that the peers list comes from. It is nil if there is no such server.
	Sync *Sync `json:"sync,omitempty"`
	// Consensus is the node's part in Raft.
	Consensus *ConsensusStatus `json:"consensus,omitempty"`
}

// ConsensusStatus is a [kithtype.ConsensusStatus] whose durations are in milliseconds.
type ConsensusStatus struct {
	kithtype.ConsensusStatus
	// Members are the members of the Raft group, sorted by Raft ID.
	Members []ConsensusMember `json:"members"`
	// SyncP50 is the median of recent fsync times.
	SyncP50 Millis `json:"sync_p50_ms"`
	// SyncP99 is the 99th percentile of recent fsync times.
	SyncP99 Millis `json:"sync_p99_ms"`
}

// ConsensusMember is a [kithtype.ConsensusMember]. Only the leader reports Match, Lag and Active.
type ConsensusMember struct {
	kithtype.ConsensusMember
	// Match is the last log index that the member is known to have.
	Match *uint64 `json:"match,omitempty"`
	// Lag is the number of log entries that the member lacks.
	Lag *uint64 `json:"lag,omitempty"`
	// Active reports whether the member has answered recently.
	Active *bool `json:"active,omitempty"`
}

// Status returns the state of the agent's node.
func (c *Client) Status(ctx context.Context) (status Status, err error) {
	_, err = c.decode(ctx, request{op: "get status", path: "/status"}, &status)
	return status, err
}
