package consensus

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/snapshot"
	"github.com/kith-go/kith/internal/raft/state"
)

// A snapshot says that its entries are committed, so it must not be on disk before the term that has
// committed them. After a power loss, a leader of a term in between would seem to contradict it (S4).
func TestSnapshotFollowsTerm(t *testing.T) {
	for name, begin := range map[string]func(*gatedMember){
		"own":      func(g *gatedMember) { g.do(func() { g.snapshots.wanted, g.snapshots.notBefore = true, 0 }) },
		"received": func(g *gatedMember) { g.receiveSnapshot(7, snapshot.Meta{Index: 100, Term: 5}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGatedMember(t)
				g.receive(appended(1, 2, 1))
				hasSnapshot := func() bool {
					synctest.Sleep(time.Second)
					_, ok := g.store.Snapshots().Latest()
					return ok
				}

				release := g.holdSyncsIn("/state/log")
				commit := appended(2, 0, 2)
				commit.Term = new(uint64(7))
				g.receive(commit)
				if begin(g); hasSnapshot() {
					t.Error("the snapshot is on disk before the term")
				}
				if release(); !hasSnapshot() {
					t.Error("no snapshot follows the term")
				}
			})
		})
	}
}

// Raft ignores the snapshot of a former leader, and that of the next one would wait for its end. Only a new
// member can begin with it.
func TestElectionEndsUselessTransfer(t *testing.T) {
	for useful, voters := range map[bool][]uint64{false: {1, 2, 3}, true: {2, 3}} {
		synctest.Test(t, func(t *testing.T) {
			g := newGatedMember(t)
			here, there := net.Pipe()
			defer here.Close()
			hello := link.Hello{Purpose: link.Snapshot}
			hello.ClusterID, hello.RaftID, hello.ToID, hello.Name = testCluster, 2, 1, "b"
			go g.serve(there, hello)
			go io.Copy(io.Discard, here)

			msg := message(pb.MsgSnap, 2, 5)
			msg.Snapshot = newSnapshot(100, 5, &pb.ConfState{Voters: voters})
			here.Write(link.AppendFrame(nil, hello.Route(), link.KindSnapshot, snapshotHeader(1<<20, msg)))
			g.receive(message(pb.MsgHeartbeat, 3, 6))
			time.Sleep(timeouts.Tick)
			here.Write(link.AppendFrame(nil, hello.Route(), link.KindSnapshot, []byte{0}))

			if synctest.Wait(); (len(g.transfers.receiving) == 0) != useful {
				t.Errorf("with the voters %v, the transfer goes on: %v", voters, !useful)
			}
		})
	}
}

// receiveSnapshot has member 2 send a snapshot as the leader of a term.
func (g *gatedMember) receiveSnapshot(term uint64, meta snapshot.Meta) {
	machine, err := state.Bootstrap(clusterOf(3), meta.Index, meta.Term)
	if err != nil {
		g.t.Fatal(err)
	}
	file, size, err := snapshot.Stream(meta, machine.Snapshot())
	if err != nil {
		g.t.Fatal(err)
	}
	defer file.Close()
	body, _ := io.ReadAll(file)

	hello := link.Hello{Purpose: link.Snapshot}
	hello.ClusterID, hello.RaftID, hello.ToID = testCluster, 2, 1
	near, far := net.Pipe()
	go g.serve(far, hello)

	msg := message(pb.MsgSnap, 2, term)
	msg.Snapshot = newSnapshot(meta.Index, meta.Term, confState(machine.Cluster()))
	near.Write(link.AppendFrame(nil, hello.Route(), link.KindSnapshot, snapshotHeader(size, msg)))
	near.Write(link.AppendFrame(nil, hello.Route(), link.KindSnapshot, body))
}

// A leader that is elected again must not pause for the transfers that elections have ended.
func TestOnlyFailuresOfThisTermCount(t *testing.T) {
	for term, want := range map[uint64]int{5: 0, 6: 1} {
		synctest.Test(t, func(t *testing.T) {
			g := newGatedMember(t)
			g.receive(message(pb.MsgHeartbeat, 3, 6))

			msg := &pb.Message{Type: pb.MsgSnap.Enum(), From: new(g.id), To: new(uint64(2)), Term: &term}
			msg.Snapshot = newSnapshot(100, 5, &pb.ConfState{Voters: []uint64{1, 2, 3}})
			g.do(func() { g.sendSnapshot(msg) }) // no member takes it
			time.Sleep(20 * chunkTimeout)

			g.do(func() {
				if p := g.peer(2); p.transfer != nil || p.snapshotFailures != want {
					t.Errorf("a transfer of term %d leaves %d failures, want %d", term, p.snapshotFailures, want)
				}
			})
		})
	}
}
