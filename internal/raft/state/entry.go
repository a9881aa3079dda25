package state

import (
	"cmp"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// AppendEntryHeader appends the first fields of an encoded statepb.Entry to dst: the term in which the leader builds
// it, the agreed time it proposes, and the sessions it found expired. Batches follow with [AppendBatch].
func AppendEntryHeader(dst []byte, term, time uint64, ended []uint64) []byte {
	header, err := (&statepb.Entry{Term: term, Time: time, Ended: ended}).MarshalVT()
	if err != nil {
		panic(err) // numbers can always be encoded
	}
	return append(dst, header...)
}

// AppendBatch appends an encoded statepb.Batch that has passed CheckBatch to the entry in dst.
func AppendBatch(dst, batch []byte) []byte {
	dst = protowire.AppendTag(dst, 3, protowire.BytesType)
	return protowire.AppendBytes(dst, batch)
}

// CheckBatch returns an error if an encoded statepb.Batch is malformed, or was made by a newer
// release. A leader must not add such a batch to an entry, because Apply would stop every node. It
// is safe for concurrent use.
func CheckBatch(data []byte) error {
	b := statepb.BatchFromVTPool()
	defer b.ReturnToVTPool()

	if err := b.UnmarshalVT(data); err != nil {
		return err
	}
	return checkBatch(b)
}

// decodeEntry decodes an entry, unless it has anything that this release does not know (S9).
//
// The entry comes from a pool. Once it is returned to the pool, its batches, commands,
// transactions, conditions and operations are reused. Their strings, values and other messages may
// be kept.
func decodeEntry(data []byte) (*statepb.Entry, error) {
	e := statepb.EntryFromVTPool()
	if err := e.UnmarshalVT(data); err != nil {
		return nil, err
	}
	for _, b := range e.Batches {
		if err := checkBatch(b); err != nil {
			return nil, err
		}
	}
	if e.Import != nil {
		if err := checkKnown(e.Import.ProtoReflect()); err != nil {
			return nil, err
		}
	}
	return e, checkFields(e)
}

func checkBatch(b *statepb.Batch) error {
	if b.Registration != nil {
		if len(b.Commands) > 0 {
			return errors.New("a registration and commands in one batch")
		}
		return checkKnown(b.ProtoReflect())
	}
	for _, c := range b.Commands {
		if err := checkCommand(c); err != nil {
			return err
		}
	}
	return checkFields(b)
}

func checkCommand(c *statepb.Command) error {
	if level := c.GetRaiseFeature().GetLevel(); level > Feature {
		return fmt.Errorf("feature level %d: this release knows %d", level, Feature)
	}

	switch op := c.Op.(type) {
	case nil:
		return errors.New("unknown command")
	case *statepb.Command_Txn:
		return cmp.Or(checkFields(c), checkKnownTxn(op.Txn))
	case *statepb.Command_Enter:
		return cmp.Or(checkFields(c), checkFields(op.Enter), checkKnownQueue(op.Enter.Queue))
	case *statepb.Command_Leave:
		return cmp.Or(checkFields(c), checkFields(op.Leave), checkKnownQueue(op.Leave.Queue))
	}
	return checkKnown(c.ProtoReflect())
}

// checkKnownQueue accepts nil.
func checkKnownQueue(name *statepb.QueueName) error {
	if kind := name.GetKind(); kind < 0 || kind >= queueKinds {
		return fmt.Errorf("unknown kind %d", kind)
	}
	return checkFields(name)
}

func checkKnownTxn(txn *statepb.Txn) error {
	err := checkFields(txn)
	for _, condition := range txn.Conditions {
		if statepb.Condition_Test_name[int32(condition.Test)] == "" || condition.Queue < 0 || condition.Queue >= queueKinds {
			return fmt.Errorf("unknown condition %v on queue kind %v", condition.Test, condition.Queue)
		}
		err = cmp.Or(err, checkFields(condition))
	}
	for _, ops := range [2][]*statepb.Op{txn.Then, txn.Otherwise} {
		for _, op := range ops {
			if statepb.Op_Kind_name[int32(op.Kind)] == "" {
				return fmt.Errorf("unknown operation %v", op.Kind)
			}
			err = cmp.Or(err, checkFields(op))
		}
	}
	return err
}

// checkFields returns an error if m has fields that this release does not know, without checking
// nested messages.
func checkFields(m protoreflect.ProtoMessage) error {
	if r := m.ProtoReflect(); len(r.GetUnknown()) > 0 {
		return fmt.Errorf("unknown field in %s", r.Descriptor().Name())
	}
	return nil
}

// checkKnown returns an error if m, or a message in it, has fields or enum values that this
// release does not know. It is slow, so the frequent commands use checkFields.
func checkKnown(m protoreflect.Message) (err error) {
	if len(m.GetUnknown()) > 0 {
		return fmt.Errorf("unknown field in %s", m.Descriptor().Name())
	}
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() != nil && field.IsList():
			for i := range v.List().Len() {
				err = cmp.Or(err, checkKnown(v.List().Get(i).Message()))
			}
		case field.Message() != nil:
			err = checkKnown(v.Message())
		case field.Enum() != nil && field.Enum().Values().ByNumber(v.Enum()) == nil:
			err = fmt.Errorf("unknown %s %d", field.Name(), v.Enum())
		}
		return err == nil
	})
	return err
}
