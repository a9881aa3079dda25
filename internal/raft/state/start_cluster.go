package state

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// revisionGap is the minimum increase of the revision when a new cluster starts from another
// cluster's state.
const revisionGap = 1 << 32

// StartCluster makes this state the initial state of a new cluster (S19). c describes that cluster
// as for [Bootstrap]. Keys, events, the agreed peers list, the limits and the other settings stay.
// All sessions end, with their ephemeral keys and slots.
//
// The machine's revision becomes the given revision or, if that is not higher, grows by
// revisionGap. The new revision must be above all revisions that the former cluster has reached
// since this state, because revisions are fencing tokens.
func (m *Machine) StartCluster(c *statepb.Cluster, revision uint64) error {
	var sessions []uint64
	for s := range m.Sessions() {
		sessions = append(sessions, s.ID)
	}
	for _, id := range sessions {
		m.endSession(id, SessionLost)
	}
	if revision <= m.revision {
		revision = m.revision + revisionGap
	}
	m.revision, m.out = revision, Outcome{}
	m.history = history{compacted: revision, last: make(map[string]uint64)}
	m.observers = nil
	clear(m.proposers)
	clear(m.memberProposers)
	m.index++ // members that join begin with the entry of the bootstrap, and must receive this state instead
	next, before := proto.CloneOf(c), m.cluster
	next.Feature = cmp.Or(before.Feature, next.Feature)
	next.Limits, next.RefusalsForged = before.Limits, before.RefusalsForged
	next.Peers, next.Info, next.PeersRevision = before.Peers, before.Info, before.PeersRevision
	return m.setCluster(next)
}
