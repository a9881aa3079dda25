package consensus

import (
	"net"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/kith-go/kith/internal/net/link"
)

// Entries that are in flight are not sent again with each answer to a heartbeat.
func TestUnansweredAppend(t *testing.T) {
	app := func(index uint64, entries int) *pb.Message {
		return &pb.Message{Type: pb.MsgApp.Enum(), Index: &index, Entries: make([]*pb.Entry, entries)}
	}
	u := new(unanswered)
	entries := 0
	sent := func(a *pb.Message, from, to uint64) (n int) {
		for tick := from; tick < to; tick++ {
			if again := app(a.GetIndex(), len(a.Entries)); u.filter(again, tick) {
				n, entries = n+1, entries+len(again.Entries)
			}
		}
		return n
	}
	if n := sent(app(7, 2), 0, 20*retryTicks); n != 20 || entries != 2 {
		t.Errorf("within 20 seconds it was sent %d times, with %d entries in all", n, entries)
	}
	if n := sent(app(9, 1), 0, 1) + sent(app(11, 1), 0, 1); n != 2 {
		t.Error("an append with other entries was delayed")
	}
	if n := sent(app(11, 0), 0, 10); n != 10 {
		t.Error("an append without entries, which asks what the member has, was not sent")
	}
	*u = unanswered{} // as after an answer or a new connection
	if n := sent(app(11, 1), 10, 11); n != 1 {
		t.Error("after an answer it was not sent")
	}
}

// A member that starts can get an append before it has a connection for the answer.
func TestNewConnectionFromMemberAllowsOneResend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTestLeader(t)
		near, far := net.Pipe()
		defer near.Close()
		hello := link.Hello{RaftID: 2, ToID: l.id}
		go l.member.receive(far, hello)
		frame := link.AppendFrame(nil, hello.Route(), link.KindRaft, encodeMessage(message(pb.MsgHeartbeatResp, 2, l.term)))

		for i, want := range []bool{true, false} {
			inLoop(t, l.member, func() { l.leader.follower(2).unanswered = unanswered{index: 1, sent: 1} })
			if _, err := near.Write(frame); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			inLoop(t, l.member, func() {
				if allowed := l.leader.follower(2).unanswered.sent == 0; allowed != want {
					t.Errorf("after message %d, a resend is allowed: %v", i+1, allowed)
				}
			})
		}
	})
}

// A member has the entries up to 10, and rejects the appends after 12 to 20.
func TestRejectionsOfOneGapAllowOneResend(t *testing.T) {
	p := tracker.Progress{State: tracker.StateReplicate, Match: 10, Next: 22, Inflights: tracker.NewInflights(1, 0)}
	if precedesProbe(12, p) {
		t.Error("the first rejection was ignored")
	}

	p.BecomeProbe()
	for rejected := uint64(13); rejected <= 20; rejected++ {
		if !precedesProbe(rejected, p) {
			t.Errorf("the rejection of %d would repeat the probe's entries", rejected)
		}
	}
	if precedesProbe(10, p) {
		t.Error("the rejection of the probe was ignored")
	}
}

func TestSupersededAcknowledgements(t *testing.T) {
	ack := func(to, term, index uint64) *pb.Message {
		return &pb.Message{Type: pb.MsgAppResp.Enum(), To: &to, Term: &term, Index: &index}
	}
	first, rejection, vote := ack(1, 2, 7), ack(1, 2, 7), ack(1, 2, 7)
	rejection.Reject, vote.Type = new(true), pb.MsgVoteResp.Enum()

	for _, test := range []struct {
		later, earlier *pb.Message
		want           bool
	}{
		{ack(1, 2, 7), first, true},
		{ack(1, 2, 8), first, true},
		{ack(1, 2, 6), first, false},
		{ack(1, 3, 7), first, false},
		{ack(2, 2, 7), first, false},
		{rejection, first, false},
		{first, rejection, false},
		{first, vote, false},
	} {
		if got := supersedes(test.later, test.earlier); got != test.want {
			t.Errorf("%v after %v: %v, want %v", test.later, test.earlier, got, test.want)
		}
	}
}
