package consensus

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

func TestCommitDelay(t *testing.T) {
	message := func(kind pb.MessageType, to uint64, entries int) *pb.Message {
		return &pb.Message{Type: kind.Enum(), To: &to, Entries: make([]*pb.Entry, entries)}
	}
	toTwo, toThree := message(pb.MsgApp, 2, 0), message(pb.MsgApp, 3, 0)

	for _, tc := range []struct {
		name  string
		next  *pb.Message // in the pass after the commit
		first *pb.Message // is sent before next
		last  []*pb.Message
	}{
		{"nothing follows", nil, nil, []*pb.Message{toTwo, toThree}},
		{"the next entry announces the commit", message(pb.MsgApp, 2, 1), nil, []*pb.Message{toThree}},
		{"a read needs the commit", message(pb.MsgReadIndexResp, 3, 0), toThree, []*pb.Message{toTwo}},
		{"a message to another member", message(pb.MsgHeartbeat, 4, 0), nil, []*pb.Message{toTwo, toThree}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var d commitDelay
			if held, _ := d.hold(toTwo, false); held {
				t.Error("a commit was held although that is not wanted")
			}
			for _, m := range []*pb.Message{toTwo, toThree} {
				if held, first := d.hold(m, true); !held || first != nil {
					t.Fatalf("held: %v, first: %v", held, first)
				}
			}
			if send, wait := d.endPass(0); send != nil || wait != 0 {
				t.Fatalf("after the first pass: send %v, wait %v", send, wait)
			}

			if tc.next != nil {
				if held, first := d.hold(tc.next, true); held || first != tc.first {
					t.Errorf("held: %v, first: %v", held, first)
				}
			}
			if send, _ := d.endPass(0); !slices.Equal(send, tc.last) || len(d.held) > 0 {
				t.Errorf("after the second pass: send %v, hold %v", send, d.held)
			}
		})
	}
}

// Only a series of writes makes a commit wait, and a caller that does not return ends the series.
func TestCommitDelayInSeries(t *testing.T) {
	var d commitDelay
	var now time.Duration
	commit := func() time.Duration {
		d.hold(&pb.Message{Type: new(pb.MsgApp)}, true)
		_, wait := d.endPass(now)
		return wait
	}

	for i := range seriesWrites {
		if wait := commit(); wait != 0 {
			t.Fatalf("commit %d waits %v", i+1, wait)
		}
		now += maxBatchDelay / 2
		d.proposed(now)
	}
	if wait := commit(); wait != maxBatchDelay {
		t.Fatalf("a commit in a series waits %v", wait)
	}
	if send, wait := d.endPass(now + maxBatchDelay - 1); send != nil || wait != 1 {
		t.Errorf("before the end of the delay: send %v, wait %v", send, wait)
	}

	now += maxBatchDelay
	if send, _ := d.endPass(now); len(send) != 1 {
		t.Errorf("at the end of the delay: send %v", send)
	}
	d.proposed(now)
	if wait := commit(); wait != 0 {
		t.Errorf("after the series a commit waits %v", wait)
	}
}
