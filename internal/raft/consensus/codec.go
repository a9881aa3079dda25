package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith/internal/raft/consensus/feed"
)

var (
	errMessage = errors.New("invalid raft message")
	errFrame   = feed.ErrFrame
)

// encodeMessage returns the body of a frame with a raft message.
func encodeMessage(m *pb.Message) []byte {
	body, _ := proto.Marshal(m) // cannot fail: raft's messages contain no text
	return body
}

func decodeMessage(body []byte) (*pb.Message, error) {
	m := &pb.Message{}
	if err := proto.Unmarshal(body, m); err != nil {
		return nil, fmt.Errorf("%w: %w", errMessage, err)
	}
	return m, nil
}

// encodeValues returns the body of a frame with values of a fixed size.
func encodeValues[T any](values ...T) []byte {
	b, _ := binary.Append(nil, binary.BigEndian, values) // cannot fail: their size is fixed
	return b
}

func decodeValues[T any](body []byte) ([]T, error) {
	var one T
	values := make([]T, len(body)/binary.Size(one))
	if n, err := binary.Decode(body, binary.BigEndian, values); err != nil || n != len(body) {
		return nil, errFrame
	}
	return values, nil
}

func newSnapshot(index, term uint64, conf *pb.ConfState) *pb.Snapshot {
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: &index, Term: &term, ConfState: conf}}
}
