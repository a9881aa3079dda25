package consensus

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/snapshot"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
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
	go func() { defer close(done); r.serve(there, hello) }()
	route := link.Route{Tag: link.TagOf(testCluster), From: 2, To: 1}
	m := message(pb.MsgSnap, 2, 3)
	m.Snapshot = newSnapshot(100, 3, &pb.ConfState{Voters: []uint64{1, 2, 3}})
	here.Write(link.AppendFrame(nil, route, link.KindSnapshot, snapshotHeader(size, m)))
	here.Write(link.AppendFrame(nil, route, link.KindSnapshot, body))
	t.Log("result:", readSnapshotResult(link.NewFrameReader(here, route.Back())))
	here.Close()
	<-done
	closeMember(r)
	d.Kill()
	cfg := r.cfg
	cfg.FS = d.Mount()
	again, err := Start(cfg)
	if err != nil {
		t.Fatalf("the next start: %v", err)
	}
	again.Close()
}

// A member that has moved can correct its entry in the peers list only after it has caught up.
func TestSnapshotReachesMovedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const present = "10.0.0.7:7000"
		here, there := net.Pipe()
		defer there.Close()
		r := startMemberWith(t, memdisk.New(), func(_ context.Context, _ *statepb.Member, addr string, purpose link.Purpose) (net.Conn, link.Identity, error) {
			if purpose == link.Snapshot && addr == present {
				return here, link.Identity{}, nil
			}
			return nil, link.Identity{}, errNoAnswer
		})
		synctest.Wait()

		file, err := r.store.Snapshots().Create(100, 3)
		if err == nil {
			err = file.Commit()
		}
		if err != nil {
			t.Fatal(err)
		}

		m := &pb.Message{Type: new(pb.MsgSnap), From: new(uint64(1)), To: new(uint64(2))}
		m.Snapshot = newSnapshot(100, 3, &pb.ConfState{Voters: []uint64{1, 2, 3}})
		inLoop(t, r, func() {
			r.connected(2, present, link.Identity{Incarnation: 1})
			r.sendSnapshot(m)
		})

		there.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := there.Read(make([]byte, 1)); err != nil {
			t.Errorf("no snapshot arrives where the member is connected: %v", err)
		}
	})
}
