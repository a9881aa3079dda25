package consensus

import (
	"io"
	"net"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/storage/snapshot"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// A snapshot that was refused does not replace a valid one, and does not prevent the next start.
func TestRefusedSnapshot(t *testing.T) {
	c := clusterOf(1)
	c.Id = "ffffffffffffffffffffffffffffffff"
	foreign, err := state.Bootstrap(c, 100, 3)
	if err != nil {
		t.Fatal(err)
	}
	od := memdisk.New()
	source, err := snapshot.OpenStore(od.Mount(), "/o")
	if err != nil {
		t.Fatal(err)
	}
	w, err := source.Create(100, 3)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := foreign.Snapshot().WriteTo(w); err != nil {
		t.Fatal(err)
	}
	if err := w.Commit(); err != nil {
		t.Fatal(err)
	}
	raw, size, err := source.Raw(snapshot.Meta{Index: 100, Term: 3})
	if err != nil {
		t.Fatal(err)
	}
	body, _ := io.ReadAll(raw)
	raw.Close()

	d := memdisk.New()
	r := startMember(t, d)
	d.OnOp(func(op memdisk.Op) error {
		if op.Kind == memdisk.Rename && strings.Contains(op.Path, "/snapshots/") {
			t.Errorf("it was stored with the valid ones: %s", op.Path)
		}
		return nil
	})
	here, there := net.Pipe()
	done := make(chan struct{})
	hello := link.Hello{Purpose: link.Snapshot}
	hello.ClusterID, hello.RaftID, hello.ToID, hello.Name = testCluster, 2, 1, "b"
	go func() { defer close(done); r.Serve(there, hello) }()
	route := link.Route{Tag: link.TagOf(testCluster), From: 2, To: 1}
	m := message(pb.MsgSnap, 2, 3)
	m.Snapshot = newSnapshot(100, 3, &pb.ConfState{Voters: []uint64{1, 2, 3}})
	here.Write(link.AppendFrame(nil, route, link.KindSnapshot, snapshotHeader(size, m)))
	here.Write(link.AppendFrame(nil, route, link.KindSnapshot, body))
	t.Log("result:", readSnapshotResult(link.NewFrameReader(here, route.Back())))
	here.Close()
	<-done
	r.Close()
	d.Kill()
	cfg := r.cfg
	cfg.FS = d.Mount()
	again, err := Start(cfg)
	if err != nil {
		t.Fatalf("the next start: %v", err)
	}
	again.Close()
}
