package consensus

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtest/memdisk"
)

func TestLeaderTimeIsEncoded(t *testing.T) {
	for _, want := range []uint64{0, 1, 1 << 63} {
		msg := message(pb.MsgHeartbeat, 2, 5)
		if _, ok := leaderTime(msg); ok {
			t.Fatal("a message without the field has a time")
		}

		setLeaderTime(msg, want)
		msg, err := decodeMessage(encodeMessage(msg))
		if got, ok := leaderTime(msg); err != nil || !ok || got != want {
			t.Errorf("got %d, %t, %v; want %d", got, ok, err, want)
		}
	}
}

// A member can get a leader's writes from a snapshot alone, and win the next election.
func TestSnapshotBringsLeaderTime(t *testing.T) {
	const leaders, own = 4_000, 3_600_000

	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		sender := startMemberWith(t, memdisk.New(), func(_ context.Context, _ *statepb.Member, _ string, purpose link.Purpose) (net.Conn, link.Identity, error) {
			if purpose == link.Snapshot {
				return here, link.Identity{}, nil
			}
			return nil, link.Identity{}, errNoAnswer
		})
		inLoop(t, sender, func() {
			msg := &pb.Message{Type: pb.MsgSnap.Enum(), From: new(sender.id), To: new(uint64(2)), Term: new(uint64(5))}
			msg.Snapshot = newSnapshot(100, 5, &pb.ConfState{Voters: []uint64{1, 2, 3}})
			sender.agreedTime = agreedClock{base: leaders, at: sender.clock()}
			sender.sendSnapshot(msg)
		})

		_, header, err := link.NewFrameReader(there, link.Route{Tag: link.TagOf(testCluster), From: 1, To: 2}).Read()
		if err != nil {
			t.Fatal(err)
		}
		msg, err := decodeMessage(header[8:])
		if err != nil {
			t.Fatal(err)
		}

		receiver := startMember(t, memdisk.New())
		inLoop(t, receiver, func() {
			receiver.agreedTime = agreedClock{base: own, at: receiver.clock()}
			receiver.takeLeaderTime(msg)
			if got := receiver.agreedTime.now(receiver.clock()); got != leaders {
				t.Errorf("the estimate is %d ms, want %d", got, leaders)
			}
		})
	})
}

// Each step is a message of a leader. The member's own estimate begins an hour ahead.
func TestMemberFollowsLeaderTime(t *testing.T) {
	const s = 1000 // agreed time is in milliseconds
	heartbeat := func(from, term uint64) *pb.Message { return message(pb.MsgHeartbeat, from, term) }
	appendAt := func(index, commit uint64) *pb.Message {
		app := message(pb.MsgApp, 2, 5)
		app.Index, app.LogTerm, app.Commit = new(index-1), new(uint64(5)), &commit
		if index == 2 {
			app.LogTerm = new(uint64(1))
		}
		app.Entries = []*pb.Entry{{Index: &index, Term: app.Term, Data: state.AppendEntryHeader(nil, 5, index*s, nil)}}
		return app
	}
	// probe is an append after an entry that the member lacks.
	probe := func(from, term uint64, data []byte) *pb.Message {
		app := message(pb.MsgApp, from, term)
		app.Index, app.LogTerm = new(uint64(9)), new(uint64(5))
		app.Entries = []*pb.Entry{{Index: new(uint64(10)), Term: app.Term, Data: data}}
		return app
	}
	write := func(from, term uint64) *pb.Message {
		return probe(from, term, state.AppendEntryHeader(nil, term, 0, nil))
	}

	synctest.Test(t, func(t *testing.T) {
		m := startMember(t, memdisk.New())
		inLoop(t, m, func() { m.agreedTime = agreedClock{base: 3600 * s, at: m.clock()} })
		inLoop(t, m, m.publish)

		for _, step := range []struct {
			what         string
			msg          *pb.Message
			stated, want uint64
		}{
			{"an entry without a heartbeat or a commit", appendAt(2, 1), 20 * s, 20 * s},
			{"no step ahead before an entry of the term is applied", heartbeat(2, 5), 30 * s, 20 * s},
			{"the first entry is applied", appendAt(3, 2), 30 * s, 20 * s},
			{"the leader's time is adopted", heartbeat(2, 5), 30 * s, 30 * s},
			{"a late message", appendAt(4, 4), 25 * s, 30 * s},
			{"a former leader", heartbeat(3, 4), 10 * s, 30 * s},
			{"a new leader's heartbeat, which may be late", heartbeat(3, 6), 4 * s, 30 * s},
			{"its empty entry", probe(3, 6, nil), 4 * s, 30 * s},
			{"a write of a leader that has restarted", write(3, 6), 4 * s, 4 * s},
		} {
			setLeaderTime(step.msg, step.stated)
			inLoop(t, m, func() { m.step(step.msg) })
			inLoop(t, m, func() {
				if shown := m.status.Load().AgreedTime; shown > step.want {
					t.Errorf("%s: the status still has %d ms", step.what, shown)
				}
				if got := m.agreedTime.now(m.clock()); got != step.want {
					t.Errorf("%s: the estimate is %v, want %v", step.what,
						time.Duration(got)*time.Millisecond, time.Duration(step.want)*time.Millisecond)
				}
			})
		}

		// The member learns of a new term only at the end of a pass.
		current, former := write(2, 7), write(3, 6)
		setLeaderTime(current, 10*s)
		setLeaderTime(former, 1*s)
		inLoop(t, m, func() {
			m.step(current)
			m.step(former)
			if got := m.agreedTime.now(m.clock()); got != 4*s {
				t.Errorf("a former leader in the same pass: the estimate is %d ms, want 4 s", got)
			}
		})
	})
}

// The leader's clock is as slow, and this node's clock as fast, as S11 allows. No message is as quick
// as the first. An estimate that crept ahead would shorten the TTLs of keys that are written later.
func TestFastClockDoesNotGainOnLeader(t *testing.T) {
	const delay = 3 * time.Millisecond
	leader := func(at time.Duration) uint64 { return uint64(at * 99 / 100 / time.Millisecond) }
	own := func(at time.Duration) time.Duration { return at * 101 / 100 }

	var c agreedClock
	c.adopt(0, 1, 0)
	for sent := time.Second; sent < time.Minute; sent += 100 * time.Millisecond {
		arrived := sent + delay
		c.adopt(leader(sent), 1, own(arrived))
		if got := c.now(own(arrived)); got < leader(sent) || got > leader(arrived) {
			t.Fatalf("after %v the estimate is %d ms, and the leader's time is %d ms", arrived, got, leader(arrived))
		}
	}
}

// A message has waited in a connection for the whole of a partition.
func TestLateMessageCostsNoTime(t *testing.T) {
	var c agreedClock
	c.adopt(0, 1, 0)
	c.adopt(50, 1, time.Hour)
	if lost := time.Hour - time.Duration(c.now(time.Hour))*time.Millisecond; lost > 50*time.Millisecond {
		t.Errorf("the estimate has lost %v", lost)
	}
}

// The same clocks as in TestFastClockDoesNotGainOnLeader. A late message ends the partition.
func TestGainInPartitionIsTakenBack(t *testing.T) {
	const leader, own = time.Hour * 99 / 100, time.Hour * 101 / 100

	var c agreedClock
	c.adopt(0, 1, 0)
	c.adopt(50, 1, own)
	c.adopt(uint64(leader.Milliseconds()), 1, own)
	if got := time.Duration(c.now(own)) * time.Millisecond; got != leader {
		t.Errorf("the estimate is %v, and the leader's time is %v", got, leader)
	}
}

// An idle leader sends only heartbeats. They must correct an estimate that a late append has left behind.
func TestHeartbeatsCorrectEstimate(t *testing.T) {
	const lag = 3 * time.Second
	synctest.Test(t, func(t *testing.T) {
		e := newEnv(t)
		e.change("start", []string{"3"})
		e.campaign("a")
		time.Sleep(2 * lag)

		leader, follower := e.member("a"), e.member("b")
		estimate := func(m *member) (agreed time.Duration) {
			inPass(t, m, func() { agreed = time.Duration(m.agreedTime.now(m.clock())) * time.Millisecond })
			return agreed
		}
		inPass(t, follower, func() { follower.agreedTime.at += lag })
		time.Sleep(time.Second)

		if behind := estimate(leader) - estimate(follower); behind.Abs() > lag/100 {
			t.Errorf("the follower is %v behind the leader", behind)
		}
	})
}
