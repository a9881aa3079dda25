package state

import (
	"errors"
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// TestStartCluster: a cluster that begins with a copy of another one has its keys and settings, no sessions and nothing that belonged to
// them, and all its tokens are higher than any before (S19).
func TestStartCluster(t *testing.T) {
	f := everything(t)
	before, peers := f.m.Revision(), f.m.Cluster().Peers
	m := restored(t, f.bytes())
	c := &statepb.Cluster{
		Id: "new", Feature: 1, NextMember: 2, Configuration: &statepb.Configuration{Index: 1, Voters: []uint64{1}},
		Members: []*statepb.Member{{RaftId: 1, Name: "alpha", Directory: "new"}},
	}
	if err := m.StartCluster(c, before+1000); err != nil {
		t.Fatal(err)
	}
	if m.Revision() != before+1000 || m.Index() <= f.m.Index() || m.Cluster().Id != "new" || len(m.Cluster().Members) != 1 {
		t.Errorf("revision %d, index %d, cluster %v", m.Revision(), m.Index(), m.Cluster())
	}
	if len(peers) == 0 || len(m.Cluster().Peers) != len(peers) || m.Limits().TxnOps != 100 {
		t.Errorf("the peers list or the limits were lost: %v", m.Cluster())
	}
	for s := range m.Sessions() {
		t.Errorf("session %d is open", s.ID)
	}
	for _, kind := range []statepb.QueueName_Kind{statepb.QueueName_LOCK, statepb.QueueName_GROUP} {
		for _, name := range []string{"l", "g", "m"} {
			if q, ok := m.Queue(kind, name); ok {
				t.Errorf("%v %s has %d slots", kind, name, len(q.Slots))
			}
		}
	}
	if item, _ := m.Get("a"); string(item.Value) != "2" {
		t.Errorf("a is %q", item.Value)
	}
	if _, ok := m.Get("eph"); ok {
		t.Error("an ephemeral key is still there")
	}
	if _, _, err := m.Changes("", before, 10); !errors.As(err, new(*CompactedError)) {
		t.Errorf("a watch of the former cluster continues: %v", err)
	}

	g := &feed{t: t, m: restored(t, snapshotBytes(t, m.Snapshot())), term: f.term}
	g.proposer = g.register(1, 1).Revision
	s := g.session(1, "")
	if token := g.ok(enter(&statepb.Enter{Queue: lockNamed("l"), Session: s, Member: "x", Limit: 1})).Token; token <= before+1000 {
		t.Errorf("token %d, and the former cluster was at %d", token, before)
	}
	if err := m.StartCluster(c, 7); err != nil || m.Revision() < before+1000+revisionGap {
		t.Errorf("with a low revision: %v, %d", err, m.Revision())
	}
}
