package consensus

import (
	"bytes"
	"log/slog"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtest/memdisk"
)

func set(key string) *statepb.Command {
	return &statepb.Command{Op: &statepb.Command_Txn{Txn: &statepb.Txn{Then: []*statepb.Op{{Key: key, Value: []byte(key)}}}}}
}

func stateBytes(t *testing.T, m *state.Machine) []byte {
	t.Helper()
	var b bytes.Buffer
	if _, err := m.Snapshot().WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// TestReadState: the state that is read from a directory is the one of the replica that ran there,
// and a replica can start with a copy of it in another directory.
func TestReadState(t *testing.T) {
	d, origin := memdisk.New(), time.Now()
	r := startSingle(t, d, func() time.Duration { return time.Since(origin) }, 5*time.Second, slog.New(slog.DiscardHandler))
	for _, key := range []string{"a", "b", "c"} {
		if _, err := r.Propose(t.Context(), set(key)); err != nil {
			t.Fatal(err)
		}
	}
	if err := closeMember(r); err != nil {
		t.Fatal(err)
	}
	cfg := Config{Cluster: clusterOf(1), Self: 1, FS: d.Mount(), Dir: "/state", Log: slog.New(slog.DiscardHandler)}
	m, err := ReadState(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if want := stateBytes(t, r.machine); !bytes.Equal(stateBytes(t, m), want) {
		t.Errorf("read %d keys at revision %d, the replica had %d at %d", m.Len(), m.Revision(), r.machine.Len(), r.machine.Revision())
	}
	other := memdisk.New()
	if err := store.CreateState(other.Mount(), "/state", m, cfg.Log); err != nil {
		t.Fatal(err)
	}
	again := startSingle(t, other, func() time.Duration { return time.Since(origin) }, 5*time.Second, slog.New(slog.DiscardHandler))
	if err := again.Barrier(t.Context()); err != nil {
		t.Fatal(err)
	}
	again.View(func(m *state.Machine) {
		if item, ok := m.Get("c"); !ok || string(item.Value) != "c" {
			t.Errorf("the copy has %q", item.Value)
		}
	})
}

// TestReadUncommitted: entries that a follower has received, but does not know to be committed, are
// a part of the state: the leader may have acknowledged them.
func TestReadUncommitted(t *testing.T) {
	d := memdisk.New()
	r := startMember(t, d)
	entry, err := (&statepb.Entry{Term: 2, Batches: []*statepb.Batch{{Registration: &statepb.Registration{Member: 2, Incarnation: 5}}}}).MarshalVT()
	if err != nil {
		t.Fatal(err)
	}
	m := message(pb.MsgApp, 2, 2)
	m.Index, m.LogTerm = new(uint64(1)), new(uint64(1))
	m.Entries = []*pb.Entry{{Index: new(uint64(2)), Term: new(uint64(2)), Data: entry}}
	inLoop(t, r, func() { r.step(m) })
	closeMember(r)
	read, err := ReadState(Config{Cluster: clusterOf(3), Self: 1, FS: d.Mount(), Dir: "/state", Log: slog.New(slog.DiscardHandler)})
	if err != nil || read.Index() != 2 || read.Incarnation(2) != 5 {
		t.Errorf("the state that was read: %v, %v", read, err)
	}
}
