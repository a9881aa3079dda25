package consensus

import (
	"maps"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/crash"
	"github.com/kith-go/kith/internal/raft/consensus/links"
	"github.com/kith-go/kith/internal/raft/consensus/planner"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// peer is another member and the connections to it. Only its atomic fields and the channel gone may
// be used without raftMu.
type peer struct {
	*statepb.Member
	gone chan struct{} // closed when it has left the cluster

	pipes  atomic.Pointer[pipes] // nil while this node keeps no connections to it
	used   uint64                // the last tick at which the pipes were needed
	urgent atomic.Bool           // see rolesChanged

	// bulkIncarnation is the incarnation that the bulk pipe was last connected to.
	bulkIncarnation uint64
	contact         crash.Contact
	link            *links.Link // nil for an observer

	feature uint64 // the feature level in its last handshake

	response    time.Duration // how long it takes to answer heartbeats
	heartbeat   time.Duration // when its last heartbeat arrived
	interrupted bool          // a connection was lost since the peer last answered this leader
	measured    uint64        // tick of the last heartbeat that was timed

	// record is its history of failures as a leader last reported it. recordedAt is in links.Now().
	record     planner.Record
	recordedAt time.Duration

	// A transfer of a snapshot can outlast the term in which it began.
	transfer         *transfer // nil if there is none
	snapshotIndex    uint64    // of the last snapshot that it has installed
	snapshotFailures int       // since the last success
}

// updatePeers connects to new members, and closes the connections to those that have left the
// cluster. If this node itself has left, the replica stops.
func (m *member) updatePeers() {
	m.memberList = nil
	if m.IsRemoved(m.id) {
		m.cancel(outcome.ErrRemoved)
		return
	}

	all := maps.Clone(*m.peers.Load())
	for _, mb := range m.machine.Cluster().GetMembers() {
		if id := mb.GetRaftId(); id != m.id && all[id] == nil {
			all[id] = newPeer(mb)
		}
	}

	for id, p := range all {
		switch {
		case m.IsRemoved(id):
			delete(all, id)
			close(p.gone)
			m.ifLeading(func(l *leader) { l.forget(id) })
			m.disconnect(p)
		case m.needsPipes(id):
			m.connect(p)
		}
	}
	m.peers.Store(&all)
	m.rolesChanged()
}

func newPeer(mb *statepb.Member) *peer {
	p := &peer{Member: mb, gone: make(chan struct{})}
	p.link = &links.Link{Peer: p}
	return p
}

// Incarnation implements links.Peer.
func (p *peer) Incarnation() uint64 { return p.contact.Newest }

// Send implements links.Peer.
func (p *peer) Send(kind link.Kind, body []byte) { p.pipes.Load().send(kind, body) }

// RenewBulk implements links.Peer.
func (p *peer) RenewBulk() {
	if pipes := p.pipes.Load(); pipes != nil {
		pipes.bulk.Renew()
	}
}

// maxStrangers limits the accepted connections from members that this node's copy of the state does
// not list yet.
const maxStrangers = 64

// meet returns the member that has connected. While this node catches up with the log, the member
// may be missing from its state. It returns nil if the member has left the cluster.
func (m *member) meet(hello link.Hello) *peer {
	if m.IsRemoved(hello.RaftID) {
		return nil
	}
	if p := m.peer(hello.RaftID); p != nil {
		return p
	}

	next, strangers := m.cluster.Load().GetNextMember(), 0
	for id := range *m.peers.Load() {
		if id >= next {
			strangers++
		}
	}

	if strangers >= maxStrangers {
		return nil
	}

	err := m.call(m.ctx, func() {
		if m.peer(hello.RaftID) == nil && !m.IsRemoved(hello.RaftID) {
			all := maps.Clone(*m.peers.Load())
			all[hello.RaftID] = newPeer(&statepb.Member{RaftId: hello.RaftID, Name: hello.Name})
			m.peers.Store(&all)
		}
	})
	if err != nil {
		return nil
	}
	return m.peer(hello.RaftID)
}

// sendToLeader implements driver.
func (m *member) sendToLeader(kind link.Kind, body []byte) bool {
	return m.sendFrame(m.lead, kind, body)
}
