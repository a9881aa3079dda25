package state

import (
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// withUnknown returns encoded messages by path: one for each place that can have an unknown field or
// enum value.
func withUnknown(message protoreflect.MessageDescriptor) map[string][]byte {
	const unknown = 99
	number := func(field protowire.Number) []byte {
		return append(protowire.AppendTag(nil, field, protowire.VarintType), unknown)
	}

	all := map[string][]byte{"": number(unknown)}
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		switch name := "." + string(field.Name()); {
		case field.Enum() != nil:
			all[name] = number(field.Number())
		case field.Message() != nil:
			for path, inner := range withUnknown(field.Message()) {
				known := protowire.AppendTag(nil, field.Number(), protowire.BytesType)
				all[name+path] = protowire.AppendBytes(known, inner)
			}
			empty := protowire.AppendTag(number(unknown), field.Number(), protowire.BytesType)
			all[" beside "+name] = protowire.AppendBytes(empty, nil)
		}
	}
	return all
}

// The checks of frequent commands name their fields, so they must follow state.proto (S9).
func TestCheckBatchCoversTheSchema(t *testing.T) {
	for path, batch := range withUnknown(new(statepb.Batch).ProtoReflect().Descriptor()) {
		if CheckBatch(batch) == nil {
			t.Errorf("unknown content passes in batch%s", path)
		}
	}
}

func TestCommandsWithoutAQueueAreRefused(t *testing.T) {
	f := newFeed(t)
	for _, c := range []*statepb.Command{enter(&statepb.Enter{}), {Op: &statepb.Command_Leave{Leave: &statepb.Leave{}}}} {
		if result := f.do(c); result.Code == statepb.Result_OK {
			t.Errorf("%v: %v", c, result)
		}
	}
}
