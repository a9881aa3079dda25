package httpapi

import (
	"context"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
)

//lint:file-ignore SA1019 This file fills the deprecated fields.

// Place is the former name of [Slot].
//
// Deprecated: Use [Slot].
type Place = Slot

// Seat is the former name of [Member].
//
// Deprecated: Use [Member].
type Seat = Member

// Missing is the former name of [kith.MissingPeer].
//
// Deprecated: Use [kith.MissingPeer].
type Missing = kith.MissingPeer

// BreakLock asks the holder with this token to release the lock.
//
// Deprecated: Use RevokeLock.
func (c *Client) BreakLock(ctx context.Context, lock string, token uint64) error {
	return c.RevokeLock(ctx, lock, token)
}

// BreakGroup asks the member with this token to leave the group.
//
// Deprecated: Use RevokeGroup.
func (c *Client) BreakGroup(ctx context.Context, group string, token uint64) error {
	return c.RevokeGroup(ctx, group, token)
}

// Agreement is a node's part in Raft. ClusterID, State, Waiting, Term, Leader, RaftID, Members,
// Applied, Committed, Revision, Keys, StateBytes, LogBytes, SnapshotBytes, SnapshotIndex, SyncP50,
// SyncP99 and Problem mean the same as in [kith.ConsensusStatus], except that the state
// "bootstrapping" is "founding" here.
//
// Deprecated: Use [ConsensusStatus].
type Agreement struct {
	ClusterID     string            `json:"cluster_id"`
	State         string            `json:"state"`
	Waiting       []string          `json:"waiting,omitempty"`
	Term          uint64            `json:"term"`
	Leader        string            `json:"leader"`
	RaftID        uint64            `json:"raft_id"`
	Members       []AgreementMember `json:"members"`
	Applied       uint64            `json:"applied"`
	Committed     uint64            `json:"committed"`
	Revision      kv.Revision       `json:"revision"`
	Keys          int               `json:"keys"`
	StateBytes    int64             `json:"state_bytes"`
	LogBytes      int64             `json:"log_bytes"`
	SnapshotBytes int64             `json:"snapshot_bytes"`
	SnapshotIndex uint64            `json:"snapshot_index"`
	SyncP50       Millis            `json:"sync_p50_ms"`
	SyncP99       Millis            `json:"sync_p99_ms"`
	Problem       string            `json:"problem,omitempty"`
}

// AgreementMember is one member of the Raft group. Name, RaftID, PID, Voter, Connected, Match, Lag,
// Active, SnapshotSent and SnapshotTotal mean the same as in [ConsensusMember].
//
// Deprecated: Use [ConsensusMember].
type AgreementMember struct {
	Name          string  `json:"name"`
	RaftID        uint64  `json:"raft_id"`
	PID           uint32  `json:"pid"`
	Voter         bool    `json:"voter"`
	Connected     bool    `json:"connected"`
	Match         *uint64 `json:"match,omitempty"`
	Lag           *uint64 `json:"lag,omitempty"`
	Active        *bool   `json:"active,omitempty"`
	SnapshotSent  int64   `json:"snapshot_sent,omitzero"`
	SnapshotTotal int64   `json:"snapshot_total,omitzero"`
}

// withAgreement returns s with Agreement derived from Consensus.
func withAgreement(s Status) Status {
	c := s.Consensus
	if c == nil {
		return s
	}

	s.Agreement = &Agreement{
		ClusterID:     c.ClusterID,
		State:         c.State,
		Waiting:       c.Waiting,
		Term:          c.Term,
		Leader:        c.Leader,
		RaftID:        c.RaftID,
		Members:       make([]AgreementMember, len(c.Members)),
		Applied:       c.Applied,
		Committed:     c.Committed,
		Revision:      kv.Revision(c.Revision),
		Keys:          c.Keys,
		StateBytes:    c.StateBytes,
		LogBytes:      c.LogBytes,
		SnapshotBytes: c.SnapshotBytes,
		SnapshotIndex: c.SnapshotIndex,
		SyncP50:       c.SyncP50,
		SyncP99:       c.SyncP99,
		Problem:       c.Problem,
	}

	if c.State == "bootstrapping" {
		s.Agreement.State = "founding"
	}

	for i, m := range c.Members {
		s.Agreement.Members[i] = AgreementMember{
			Name:          m.Name,
			RaftID:        m.RaftID,
			PID:           m.PID,
			Voter:         m.Voter,
			Connected:     m.Connected,
			Match:         m.Match,
			Lag:           m.Lag,
			Active:        m.Active,
			SnapshotSent:  m.SnapshotSent,
			SnapshotTotal: m.SnapshotTotal,
		}
	}
	return s
}

// withPlaces returns q shortened for one reply, with up to maxData bytes of data in Slots. Places
// has the same slots. It always has their data, because clients of 0.2.0 cannot ask for it.
func withPlaces(q Queue, maxData int) Queue {
	old := q
	shorten(&old, maxSlotData)
	shorten(&q, maxData)

	q.Places = old.Slots
	return q
}

// slotData returns the data of all slots and places of q, in the order of its JSON.
func slotData(q Queue) (data []*Value) {
	for _, slots := range [][]Slot{q.Slots, q.Places} {
		for i := range slots {
			data = append(data, &slots[i].Data)
		}
	}
	return data
}
