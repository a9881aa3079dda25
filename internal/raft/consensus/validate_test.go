package consensus

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// Messages that would make raft panic, or that only raft itself may create, are refused.
func TestInvalidMessages(t *testing.T) {
	good := func() *pb.Message {
		return &pb.Message{Type: pb.MsgApp.Enum(), To: new(uint64(1)), From: new(uint64(2)), Term: new(uint64(3)), Index: new(uint64(7))}
	}
	entry := func(index, term uint64, kind pb.EntryType) *pb.Entry {
		return &pb.Entry{Type: &kind, Index: &index, Term: &term, Data: []byte("x")}
	}
	for name, edit := range map[string]func(m *pb.Message){
		"local message":              func(m *pb.Message) { m.Type = pb.MsgHup.Enum() },
		"proposal (S7)":              func(m *pb.Message) { m.Type = pb.MsgProp.Enum() },
		"unknown type":               func(m *pb.Message) { m.Type = pb.MessageType(99).Enum() },
		"no term":                    func(m *pb.Message) { m.Term = nil },
		"no sender":                  func(m *pb.Message) { m.From = nil },
		"gap in entries":             func(m *pb.Message) { m.Entries = []*pb.Entry{entry(9, 3, pb.EntryNormal)} },
		"entry of a later term":      func(m *pb.Message) { m.Entries = []*pb.Entry{entry(8, 4, pb.EntryNormal)} },
		"configuration change (S5)":  func(m *pb.Message) { m.Entries = []*pb.Entry{entry(8, 3, pb.EntryConfChangeV2)} },
		"snapshot without one":       func(m *pb.Message) { m.Type = pb.MsgSnap.Enum() },
		"heartbeat answer, 3 bytes":  func(m *pb.Message) { m.Type, m.Context = pb.MsgHeartbeatResp.Enum(), []byte("abc") },
		"read request without a key": func(m *pb.Message) { m.Type = pb.MsgReadIndex.Enum() },
		"storage answer":             func(m *pb.Message) { m.Type = pb.MsgStorageAppendResp.Enum() },
		"leadership transfer":        func(m *pb.Message) { m.Type = pb.MsgTransferLeader.Enum() },
	} {
		m := good()
		edit(m)
		if err := (limits{}).check(m, 1); !errors.Is(err, errMessage) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := (limits{}).check(good(), 1); err != nil {
		t.Errorf("a valid message: %v", err)
	}
}

// Messages that cannot be true are refused. Those that a correct member may send are accepted,
// however far this node lags.
func TestImpossibleMessages(t *testing.T) {
	number := func(n uint64) []byte { return binary.LittleEndian.AppendUint64(nil, n) }
	follower := limits{term: 5, lead: 2, last: 100}
	leader := limits{term: 5, lead: 1, last: 100, round: 7}
	lost := limits{term: 5, lead: raft.None, last: 100}
	for name, tc := range map[string]struct {
		known limits
		kind  pb.MessageType
		from  uint64
		edit  func(m *pb.Message)
		ok    bool
	}{
		"heartbeat":                     {follower, pb.MsgHeartbeat, 2, func(m *pb.Message) { m.Commit = new(uint64(100)) }, true},
		"heartbeat, beyond the log":     {follower, pb.MsgHeartbeat, 2, func(m *pb.Message) { m.Commit = new(uint64(101)) }, false},
		"heartbeat of an earlier term":  {follower, pb.MsgHeartbeat, 3, func(m *pb.Message) { m.Term, m.Commit = new(uint64(4)), new(uint64(101)) }, true},
		"heartbeat of the next term":    {follower, pb.MsgHeartbeat, 3, func(m *pb.Message) { m.Term = new(uint64(6)) }, true},
		"heartbeat of a second leader":  {follower, pb.MsgHeartbeat, 3, nil, false},
		"heartbeat of a new leader":     {lost, pb.MsgHeartbeat, 3, nil, true},
		"term after a long absence":     {follower, pb.MsgHeartbeat, 3, func(m *pb.Message) { m.Term = new(uint64(1 << 20)) }, true},
		"the highest term":              {follower, pb.MsgHeartbeat, 2, func(m *pb.Message) { m.Term = new(uint64(math.MaxUint64)) }, false},
		"a term far ahead":              {follower, pb.MsgPreVote, 2, func(m *pb.Message) { m.Term = new(uint64(1 << 30)) }, false},
		"append after a long absence":   {follower, pb.MsgApp, 2, func(m *pb.Message) { m.Index, m.Commit = new(uint64(1<<36)), new(uint64(1<<36)) }, true},
		"append with the highest index": {follower, pb.MsgApp, 2, func(m *pb.Message) { m.Index = new(uint64(math.MaxUint64)) }, false},
		"commit with the highest index": {follower, pb.MsgApp, 2, func(m *pb.Message) { m.Commit = new(uint64(math.MaxUint64)) }, false},
		"append after a later term":     {follower, pb.MsgApp, 2, func(m *pb.Message) { m.LogTerm = new(uint64(6)) }, false},
		"entries with decreasing terms": {follower, pb.MsgApp, 2, func(m *pb.Message) { m.LogTerm, m.Entries = new(uint64(5)), entriesFrom(1, 4, 1) }, false},
		"acknowledgement":               {leader, pb.MsgAppResp, 2, func(m *pb.Message) { m.Index = new(uint64(100)) }, true},
		"acknowledgement of nothing":    {leader, pb.MsgAppResp, 2, func(m *pb.Message) { m.Index = new(uint64(101)) }, false},
		"rejection with a high hint":    {leader, pb.MsgAppResp, 2, func(m *pb.Message) { m.Reject, m.RejectHint = new(true), new(uint64(101)) }, false},
		"an earlier acknowledgement":    {leader, pb.MsgAppResp, 2, func(m *pb.Message) { m.Term, m.Index = new(uint64(4)), new(uint64(101)) }, true},
		"answer to a read round":        {leader, pb.MsgHeartbeatResp, 2, func(m *pb.Message) { m.Context = number(7) }, true},
		"answer to a future read round": {leader, pb.MsgHeartbeatResp, 2, func(m *pb.Message) { m.Context = number(8) }, false},
		"read index of another member":  {follower, pb.MsgReadIndexResp, 3, func(m *pb.Message) { m.Entries = entriesFrom(0, 0, 1) }, false},
		"read request with a term":      {leader, pb.MsgReadIndex, 2, func(m *pb.Message) { m.Entries = entriesFrom(0, 0, 1) }, false},
		"vote":                          {follower, pb.MsgVote, 3, func(m *pb.Message) { m.Term, m.LogTerm, m.Index = new(uint64(6)), new(uint64(5)), new(uint64(120)) }, true},
		"vote for an elected leader":    {follower, pb.MsgVote, 3, func(m *pb.Message) { m.Term, m.LogTerm = new(uint64(6)), new(uint64(6)) }, false},
		"transfer by another member":    {follower, pb.MsgTimeoutNow, 3, nil, false},
		"snapshot of a later term":      {follower, pb.MsgSnap, 2, func(m *pb.Message) { m.Snapshot = newSnapshot(200, 6, &pb.ConfState{}) }, false},
		"snapshot of the far future":    {follower, pb.MsgSnap, 2, func(m *pb.Message) { m.Snapshot = newSnapshot(1<<62, 5, &pb.ConfState{}) }, false},
		"snapshot":                      {follower, pb.MsgSnap, 2, func(m *pb.Message) { m.Snapshot = newSnapshot(200, 5, &pb.ConfState{}) }, true},
	} {
		m := message(tc.kind, tc.from, 5)
		if tc.edit != nil {
			tc.edit(m)
		}
		if err := tc.known.check(m, 1); (err == nil) != tc.ok || err != nil && !errors.Is(err, errMessage) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Without a cluster key anyone can pose as a majority of the followers: impossible messages do not
// affect the leader.
func TestImpossibleFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startMember(t, memdisk.New())
		inLoop(t, r, func() { r.node.Campaign() })
		inLoop(t, r, func() { r.step(message(pb.MsgPreVoteResp, 2, 2)) })
		inLoop(t, r, func() { r.step(message(pb.MsgVoteResp, 2, 2)) })
		huge := new(uint64(math.MaxUint64))
		for _, from := range []uint64{2, 3} { // a majority
			for name, m := range map[string]*pb.Message{
				"acknowledgement": {Type: pb.MsgAppResp.Enum(), Term: new(uint64(2)), Index: huge},
				"read round":      {Type: pb.MsgHeartbeatResp.Enum(), Term: new(uint64(2)), Context: bytes.Repeat([]byte{255}, 8)},
				"term":            {Type: pb.MsgHeartbeat.Enum(), Term: huge},
				"snapshot":        {Type: pb.MsgSnap.Enum(), Term: new(uint64(3)), Snapshot: newSnapshot(9, 3, &pb.ConfState{Voters: []uint64{2}})},
			} {
				m.From, m.To = &from, new(uint64(1))
				if err := r.accept(link.KindRaft, encodeMessage(m), from); !errors.Is(err, errMessage) {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
		inLoop(t, r, func() {
			if r.term != 2 || r.lead != 1 {
				t.Errorf("%d leads in term %d", r.lead, r.term)
			}
		})
	})
}

func entriesFrom(first, term uint64, n int) []*pb.Entry {
	var entries []*pb.Entry
	for i := range n {
		entries = append(entries, &pb.Entry{Index: new(first + uint64(i)), Term: new(term), Data: make([]byte, i%7)})
	}
	return entries
}

// A node stops if heartbeats say repeatedly that it has acknowledged entries which it does not
// have: its log has lost them (S3). A single such heartbeat only ends the connection.
func TestHeartbeatBeyondTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startMember(t, memdisk.New())
		heartbeat := func(commit uint64) error {
			m := message(pb.MsgHeartbeat, 2, 5)
			m.Commit = &commit
			err := r.accept(link.KindRaft, encodeMessage(m), 2)
			r.inbox.wake()
			time.Sleep(4 * timeouts.Tick)
			return err
		}
		for range 20 {
			if err := heartbeat(100); !errors.Is(err, errLogLost) {
				t.Fatalf("accepted: %v", err)
			}
			if err := heartbeat(1); err != nil {
				t.Fatal(err)
			}
		}
		if r.ctx.Err() != nil {
			t.Fatalf("stopped by occasional messages: %v", context.Cause(r.ctx))
		}
		for range 4 {
			heartbeat(100)
		}
		if cause := context.Cause(r.ctx); !errors.Is(cause, outcome.ErrStateLost) || !strings.Contains(cause.Error(), "acknowledged") {
			t.Errorf("stopped by %v", cause)
		}
	})
}
