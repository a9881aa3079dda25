package client

import (
	"context"

	"github.com/kith-go/kith/kithtype"
)

// Status is the reply to GET /status.
type Status struct {
	kithtype.Status
	Healthy   bool             `json:"healthy"`
	UptimeS   float64          `json:"uptime_s"`
	Sync      *Sync            `json:"sync,omitempty"`
	Consensus *ConsensusStatus `json:"consensus,omitempty"`
}

// ConsensusStatus is a [kithtype.ConsensusStatus] whose durations are in milliseconds.
type ConsensusStatus struct {
	kithtype.ConsensusStatus
	Members []ConsensusMember `json:"members"`
	SyncP50 Millis            `json:"sync_p50_ms"`
	SyncP99 Millis            `json:"sync_p99_ms"`
}

// ConsensusMember is a [kithtype.ConsensusMember]. Only the leader reports Match, Lag and Active.
type ConsensusMember struct {
	kithtype.ConsensusMember
	Match  *uint64 `json:"match,omitempty"`
	Lag    *uint64 `json:"lag,omitempty"`
	Active *bool   `json:"active,omitempty"`
}

// Status returns the state of the agent's node.
func (c *Client) Status(ctx context.Context) (status Status, err error) {
	_, err = c.decode(ctx, request{op: "get status", path: "/status"}, &status)
	return status, err
}
