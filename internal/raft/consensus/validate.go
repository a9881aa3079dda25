package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

const (
	// maxTermsAhead is how many elections this node may have missed. Terms never decrease. So a
	// wrong high term would spread to the whole cluster, and the highest possible term would
	// prevent all further elections.
	maxTermsAhead = 1 << 24
	// maxEntriesAhead is how many entries this node may lack. A cluster takes years to write that
	// many.
	maxEntriesAhead = 1 << 38
)

// messageLimits bounds the messages that correct members can send, given this node's state. The
// goroutines that read connections check messages against these limits. Raft trusts its peers, so
// it would panic on a wrong message, or believe it permanently.
//
// The Raft loop updates the limits before it sends anything that an answer can refer to.
type messageLimits struct {
	mu sync.Mutex // guards limits
	limits
}

type limits struct {
	term, lead, last uint64
	round            uint64 // the highest read round in a heartbeat of this term
}

func (l *messageLimits) get() limits {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.limits
}

func (l *messageLimits) update(term, lead, last uint64, rd raft.Ready) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term != l.term {
		l.round = 0
	}

	l.term, l.lead, l.last = term, lead, last
	if !raft.IsEmptySnap(rd.Snapshot) {
		l.last = rd.Snapshot.GetMetadata().GetIndex()
	}
	if n := len(rd.Entries); n > 0 {
		l.last = rd.Entries[n-1].GetIndex()
	}

	for _, m := range rd.Messages {
		if m.GetType() == pb.MsgHeartbeat && len(m.GetContext()) == 8 {
			l.round = max(l.round, binary.LittleEndian.Uint64(m.GetContext()))
		}
	}
}

// errLogLost: the leader says that this node has acknowledged entries that it does not have.
var errLogLost = errors.New("this node has acknowledged entries that it does not have")

// check returns an error for a message that raft would panic about, or that cannot be true. It
// accepts everything that a correct member sends, however late. self is the receiver.
func (l limits) check(m *pb.Message, self uint64) error {
	why := checkMessage(m)
	if why == "" {
		why = l.checkNumbers(m)
	}

	fromLeader, current := false, m.GetTerm() == l.term
	switch m.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap, pb.MsgReadIndexResp, pb.MsgTimeoutNow:
		fromLeader = true
	case pb.MsgAppResp:
		if current && l.lead == self && max(m.GetIndex(), m.GetRejectHint()) > l.last {
			why = "it acknowledges an entry that does not exist"
		}
	case pb.MsgHeartbeatResp:
		if c := m.GetContext(); current && l.lead == self && len(c) == 8 && binary.LittleEndian.Uint64(c) > l.round {
			why = "it answers a read round that did not begin"
		}
	}

	if fromLeader && current && l.lead != raft.None && l.lead != m.GetFrom() {
		why = "the sender does not lead in this term"
	}
	if why != "" {
		return fmt.Errorf("%w: %v from %x in term %d, index %d: %s; this node is in term %d, and its log ends at %d",
			errMessage, m.GetType(), m.GetFrom(), m.GetTerm(), m.GetIndex(), why, l.term, l.last)
	}

	if m.GetType() == pb.MsgHeartbeat && m.GetTerm() >= l.term && m.GetCommit() > l.last {
		return fmt.Errorf("%w: %w: up to %d, and the log ends at %d", errMessage, errLogLost, m.GetCommit(), l.last)
	}
	return nil
}

// checkNumbers returns "" if the term and the indexes of m are possible.
func (l limits) checkNumbers(m *pb.Message) string {
	if m.GetTerm() > l.term && m.GetTerm()-l.term > maxTermsAhead {
		return "its term is too high"
	}
	highest := max(m.GetCommit(), m.GetSnapshot().GetMetadata().GetIndex())
	// Heartbeats have times in these fields (heartbeats.go).
	if t := m.GetType(); t != pb.MsgHeartbeat && t != pb.MsgHeartbeatResp {
		highest = max(highest, m.GetIndex(), m.GetRejectHint())
	}
	if highest > l.last && highest-l.last > maxEntriesAhead {
		return "its index is too high"
	}
	return ""
}

// checkMessage returns "" if m is consistent in itself.
func checkMessage(m *pb.Message) string {
	term := m.GetTerm()
	if (term == 0) != (m.GetType() == pb.MsgReadIndex) || m.GetLogTerm() > term || m.GetFrom() == 0 {
		return "wrong term or sender"
	}

	switch m.GetType() {
	case pb.MsgApp:
		previous := max(m.GetLogTerm(), 1)
		for i, e := range m.GetEntries() {
			if e.GetIndex() != m.GetIndex()+1+uint64(i) || e.GetTerm() < previous || e.GetTerm() > term {
				return "its entries are not consecutive"
			}
			if _, err := decodeConfChange(e); err != nil {
				return "it contains an invalid configuration change"
			}
			previous = e.GetTerm()
		}
	case pb.MsgSnap:
		if s := m.GetSnapshot().GetMetadata(); s.GetIndex() == 0 || s.GetTerm() > term {
			return "it has no valid snapshot"
		}
	case pb.MsgVote, pb.MsgPreVote:
		if m.GetLogTerm() == term {
			return "the candidate has entries of the term for which it campaigns"
		}
	case pb.MsgHeartbeatResp:
		if n := len(m.GetContext()); n != 0 && n != 8 { // raft reads 8 bytes without a check
			return "wrong context"
		}
	case pb.MsgReadIndex:
		if len(m.GetEntries()) != 1 {
			return "it has no context"
		}
	case pb.MsgHeartbeat, pb.MsgReadIndexResp, pb.MsgAppResp, pb.MsgVoteResp, pb.MsgPreVoteResp, pb.MsgTimeoutNow:
	default:
		return "members do not send this type"
	}
	return ""
}

// lostClaims counts the messages which claim that this node has acknowledged entries that it does
// not have. If the claim is true, the node's disk has lost those entries, and the node must stop
// (S3). The leader then repeats the claim on every connection. Without a cluster key, anyone can
// send such a message, but the leader's next heartbeat refutes a false claim.
type lostClaims struct {
	count int
	since uint64 // tick of the first
}

func (m *member) claimLost(err error) {
	c := &m.lostClaims
	if c.count++; c.count == 1 {
		c.since = m.tick
	}
	if c.count >= 3 && m.tick-c.since >= timeouts.ElectionTicks {
		m.failAfter(func() { m.store.MarkDamaged(err) }, err)
	}
}
