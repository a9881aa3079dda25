package consensus

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/kith-go/kith/internal/raft/state"
)

// Status describes a node's part in Raft. That of a replica is of its last tick.
type Status struct {
	// ClusterID is "" before the bootstrap.
	ClusterID string `json:"cluster_id"`
	// State is "bootstrapping" or "joining" before the node has a replica; "leader", "follower", "candidate"
	// or "learner" with one; and "not a member", "lost" or "halted" if it takes no part.
	State string `json:"state"`
	// Waiting names the peers that the bootstrap waits for, each with the reason.
	Waiting []string `json:"waiting,omitempty"`
	Term    uint64   `json:"term"`
	// Leader is the leader's name, "" if there is none.
	Leader string `json:"leader"`
	RaftID uint64 `json:"raft_id"`
	// Members are the members of the Raft group, sorted by Raft ID.
	Members []MemberStatus `json:"members"`
	// Applied and Committed are log indexes. Revision is that of the last change applied here.
	Applied   uint64 `json:"applied"`
	Committed uint64 `json:"committed"`
	Revision  uint64 `json:"revision"`
	Keys      int    `json:"keys"`
	// StateBytes is what counts towards the quota; LogBytes and SnapshotBytes are on disk.
	StateBytes    int64  `json:"state_bytes"`
	LogBytes      int64  `json:"log_bytes"`
	SnapshotBytes int64  `json:"snapshot_bytes"`
	SnapshotIndex uint64 `json:"snapshot_index"`
	// SyncP50 and SyncP99 are the median and the 99th percentile of recent fsync times.
	SyncP50 time.Duration `json:"-"`
	SyncP99 time.Duration `json:"-"`
	// Syncs is the number of fsyncs since the log was opened, and SyncTime the time that they took together.
	Syncs    uint64        `json:"syncs"`
	SyncTime time.Duration `json:"-"`
	// StateQuota is the limit of StateBytes; see kith.Limits.
	StateQuota int64 `json:"state_quota"`
	state.Counts
	// Ticked is when this node's Raft loop last ran, zero before there is a replica. It runs 20 times per second, unless it
	// waits for the disk.
	Ticked time.Time `json:"-"`
	// AgreedTime is this node's estimate of agreed time, in milliseconds. That of the state machine stands still between entries.
	AgreedTime uint64 `json:"-"`
	// Pending says what the leader waits for before it changes the members; only the leader knows that.
	Pending []string `json:"pending,omitempty"`
	// RefusalsForged is set after a node was reported as crashed, because connections to it were refused, and
	// turned out to be alive. From then on, sessions of crashed nodes end by time-out; see [Replica.TrustRefusals].
	RefusalsForged bool `json:"refusals_forged,omitempty"`
	// FeatureLevel is that of the cluster, 0 before there is a replica. Releases that do not support it cannot be members.
	FeatureLevel uint64 `json:"feature_level,omitzero"`
	// Problem is what keeps the node from working, "" if nothing does.
	Problem string `json:"problem,omitempty"`
}

// MemberStatus is one member of the Raft group, as the answering node sees it.
type MemberStatus struct {
	Name   string `json:"name"`
	RaftID uint64 `json:"raft_id"`
	PID    uint32 `json:"pid"`
	// Voter members vote. Learner members have a full copy and no vote. Those that are neither were admitted and do not take part yet.
	Voter   bool `json:"voter"`
	Learner bool `json:"learner"`
	// Connected reports whether this node has a connection to the member and, while there is no leader, whether
	// it has heard from it since the last leader was lost.
	Connected bool `json:"connected"`
	// FeatureLevel is the highest one that the member supports, 0 without a connection to it.
	FeatureLevel uint64 `json:"feature_level,omitzero"`
	// Match is the last log index that the member is known to have, Lag the number of entries it lacks, and
	// Active whether it has answered recently. Only the leader knows them.
	Match  uint64 `json:"match,omitzero"`
	Lag    uint64 `json:"lag,omitzero"`
	Active bool   `json:"active,omitzero"`
	// SnapshotSent is how much of a snapshot of SnapshotTotal bytes the member has received; both are 0 if it
	// receives none.
	SnapshotSent  int64 `json:"snapshot_sent,omitzero"`
	SnapshotTotal int64 `json:"snapshot_total,omitzero"`
}

// Status does not block.
func (r *Replica) Status() Status {
	s := *r.status.Load()
	s.Members = slices.Clone(s.Members)
	s.Problem = cmp.Or(s.Problem, r.logProblem.String(), r.snapshotProblem.String())
	if r.wal != nil {
		stats := r.wal.Stats()
		s.LogBytes, s.SyncP50, s.SyncP99 = stats.DiskBytes, stats.SyncP50, stats.SyncP99
		s.Syncs, s.SyncTime = stats.Syncs, stats.SyncTime
		if meta, any := r.snaps.Latest(); any {
			s.SnapshotBytes = meta.Size
		}
	}
	return s
}

// publish updates what Status and others read without raftMu.
func (r *Replica) publish() {
	basic := r.node.BasicStatus()
	s := &Status{
		ClusterID:      r.cfg.Cluster.GetId(),
		State:          "follower",
		RaftID:         r.id,
		Term:           r.term,
		Leader:         r.name(r.lead),
		Members:        r.memberStatus(basic.RaftState == raft.StateLeader),
		Applied:        r.applied,
		Committed:      basic.GetCommit(),
		Revision:       r.machine.Revision(),
		Keys:           r.machine.Len(),
		StateBytes:     r.machine.Size(),
		StateQuota:     int64(r.machine.Limits().GetStateBytes()),
		Counts:         r.machine.Counts(),
		Ticked:         time.Now(),
		AgreedTime:     r.agreedTime.now(r.clock()),
		SnapshotIndex:  r.snapshots.index,
		Pending:        r.pending,
		FeatureLevel:   r.machine.Cluster().GetFeature(),
		RefusalsForged: r.machine.Cluster().GetRefusalsForged(),
	}
	switch {
	case r.ctx.Err() != nil:
		s.State, s.Leader, s.Problem = "halted", "", context.Cause(r.ctx).Error()
	case basic.RaftState == raft.StateLeader:
		s.State = "leader"
	case basic.RaftState != raft.StateFollower:
		s.State = "candidate"
	case r.isLearner():
		s.State = "learner"
	case !inConfState(r.conf, r.id):
		s.State = "joining"
	}
	r.status.Store(s)
}

func (r *Replica) isLearner() bool { return slices.Contains(r.conf.GetLearners(), r.id) }

func (r *Replica) memberStatus(leads bool) []MemberStatus {
	progress := make(map[uint64]tracker.Progress)
	if leads {
		r.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) { progress[id] = p })
	}
	var all []MemberStatus
	for _, m := range r.machine.Cluster().GetMembers() {
		s := MemberStatus{Name: m.GetName(), RaftID: m.GetRaftId(), PID: m.GetPid(), Connected: true,
			Voter: slices.Contains(r.conf.GetVoters(), m.GetRaftId()), Learner: slices.Contains(r.conf.GetLearners(), m.GetRaftId())}
		other := r.member(s.RaftID)
		if other == nil {
			s.FeatureLevel = state.Feature
		} else {
			if other.contact.connected {
				s.FeatureLevel = max(other.feature, 1)
			}
			s.Connected = other.pipe.Up() && (r.lead != raft.None || other.heard > r.leaderLost)
			if t := other.transfer; t != nil {
				s.SnapshotSent, s.SnapshotTotal = t.sent.Load(), t.total.Load()
			}
		}
		if p, ok := progress[s.RaftID]; ok {
			s.Match, s.Active = p.Match, other == nil || r.isActive(other)
			s.Lag = r.lastIndex() - min(r.lastIndex(), p.Match)
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b MemberStatus) int { return cmp.Compare(a.RaftID, b.RaftID) })
	return all
}
