package consensus

import (
	"slices"
	"testing"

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
			if send, again := d.endPass(); send != nil || !again {
				t.Fatalf("after the first pass: send %v, again: %v", send, again)
			}

			if tc.next != nil {
				if held, first := d.hold(tc.next, true); held || first != tc.first {
					t.Errorf("held: %v, first: %v", held, first)
				}
			}
			if send, again := d.endPass(); !slices.Equal(send, tc.last) || again {
				t.Errorf("after the second pass: send %v, again: %v", send, again)
			}
			if send, again := d.endPass(); send != nil || again {
				t.Errorf("after the third pass: send %v, again: %v", send, again)
			}
		})
	}
}
