package consensus

import (
	"bytes"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/consensus/session"
)

// No body of a frame makes decodeMessage or the checks panic.
func FuzzDecodeMessage(f *testing.F) {
	f.Add(encodeMessage(&pb.Message{Type: pb.MsgHeartbeat.Enum(), To: new(uint64(1)), From: new(uint64(2)), Term: new(uint64(3)), Context: []byte("12345678")}))
	f.Add(encodeMessage(&pb.Message{Type: pb.MsgSnap.Enum(), To: new(uint64(1)), From: new(uint64(2)), Term: new(uint64(3)), Snapshot: newSnapshot(4, 3, &pb.ConfState{Voters: []uint64{1, 2}})}))
	f.Add(encodeMessage(appended(1, 2, 1)))
	f.Fuzz(func(t *testing.T, body []byte) {
		if m, err := decodeMessage(body); err == nil {
			_ = limits{term: 5, lead: 2, last: 100}.check(m, 1)
		}
	})
}

func FuzzDecodeValues(f *testing.F) {
	f.Add(encodeValues(session.Renewal{Session: 1, Nonce: 2}, session.Renewal{Session: 3, Nonce: 1 << 63}))
	f.Fuzz(func(t *testing.T, b []byte) {
		values, err := decodeValues[session.Renewal](b)
		if (err == nil) != (len(b)%16 == 0) {
			t.Errorf("%d bytes: %v", len(b), err)
		}
		if err == nil && !bytes.Equal(encodeValues(values...), b) {
			t.Errorf("%x became %v", b, values)
		}
	})
}
