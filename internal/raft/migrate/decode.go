package migrate

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Release 0.2.0 also used protocol buffers. Package statepb decodes the messages whose fields have
// kept their numbers, and this file decodes the other messages. Comments show the old definitions.

// errMalformed means that data with a correct checksum is not what release 0.2.0 writes.
var errMalformed = errors.New("malformed data")

// field is one field of a message. It has a number or bytes as its value.
type field struct {
	id     protowire.Number
	number uint64
	bytes  []byte
}

// decoder takes messages apart, and keeps the first error.
type decoder struct{ err error }

func (d *decoder) fail(format string, args ...any) {
	if d.err == nil {
		d.err = fmt.Errorf("%w: %s", errMalformed, fmt.Sprintf(format, args...))
	}
}

// fields returns the fields of a message, none after an error.
func (d *decoder) fields(data []byte) []field {
	var all []field
	for len(data) > 0 && d.err == nil {
		id, kind, size := protowire.ConsumeField(data)
		if size < 0 {
			d.fail("%v", protowire.ParseError(size))
			return nil
		}

		_, _, tagSize := protowire.ConsumeTag(data)
		f := field{id: id}
		if kind == protowire.BytesType {
			f.bytes, _ = protowire.ConsumeBytes(data[tagSize:])
		} else {
			f.number, _ = protowire.ConsumeVarint(data[tagSize:])
		}
		all, data = append(all, f), data[size:]
	}
	return all
}

// get returns the field with that ID, or a zero field if there is none.
func get(fields []field, id protowire.Number) field {
	for _, f := range fields {
		if f.id == id {
			return f
		}
	}
	return field{}
}

// oneOf returns the only field of a message.
func (d *decoder) oneOf(data []byte) field {
	fields := d.fields(data)
	if len(fields) != 1 {
		d.fail("%d fields instead of one", len(fields))
		return field{}
	}
	return fields[0]
}

// unmarshal decodes a message that has not changed.
func unmarshal[M interface{ UnmarshalVT([]byte) error }](d *decoder, message M, data []byte) M {
	if err := message.UnmarshalVT(data); err != nil {
		d.fail("%v", err)
	}
	return message
}

type entry struct {
	term, time uint64
	batches    []batch
	ended      []uint64 // sessions
}

type batch struct {
	proposer, low uint64
	commands      []command
	registration  *statepb.Registration
}

// command is an admission, or any other command in its current form.
type command struct {
	*statepb.Command
	admission *admission
}

type admission struct {
	member    uint64
	directory string
}

// decodeEntry decodes Entry { term = 1; time = 2; repeated batches = 3; repeated ended = 4 }.
func decodeEntry(data []byte) (entry, error) {
	var d decoder
	var e entry
	for _, f := range d.fields(data) {
		switch f.id {
		case 1:
			e.term = f.number
		case 2:
			e.time = f.number
		case 3:
			e.batches = append(e.batches, d.batch(f.bytes))
		case 4:
			e.ended = append(e.ended, d.numbers(f)...)
		default:
			d.fail("field %d of an entry", f.id)
		}
	}
	return e, d.err
}

// numbers returns the values of a repeated field, which may be packed.
func (d *decoder) numbers(f field) (all []uint64) {
	if f.bytes == nil {
		return []uint64{f.number}
	}

	for rest := f.bytes; len(rest) > 0; {
		number, size := protowire.ConsumeVarint(rest)
		if size < 0 {
			d.fail("%v", protowire.ParseError(size))
			return nil
		}
		all, rest = append(all, number), rest[size:]
	}
	return all
}

// batch decodes Batch { proposer = 1; low = 2; repeated commands = 3; registration = 4 }.
func (d *decoder) batch(data []byte) (b batch) {
	for _, f := range d.fields(data) {
		switch f.id {
		case 1:
			b.proposer = f.number
		case 2:
			b.low = f.number
		case 3:
			b.commands = append(b.commands, d.command(f.bytes))
		case 4:
			b.registration = unmarshal(d, new(statepb.Registration), f.bytes)
		default:
			d.fail("field %d of a batch", f.id)
		}
	}
	return b
}

// command decodes Command { seq = 1; oneof { txn = 2; …; admit = 10; …; raise_feature = 12 } }, with
// Admit { member = 1; directory = 2 }.
func (d *decoder) command(data []byte) command {
	fields := d.fields(data)
	c := command{Command: &statepb.Command{Seq: get(fields, 1).number}}

	for _, f := range fields {
		switch {
		case f.id == 1:
			continue
		case f.id == 2:
			c.Op = &statepb.Command_Txn{Txn: d.txn(f.bytes)}
		case f.id == 10:
			admit := d.fields(f.bytes)
			c.admission = &admission{member: get(admit, 1).number, directory: string(get(admit, 2).bytes)}
		case f.id <= 12:
			unmarshal(d, c.Command, data)
		default:
			d.fail("command %d", f.id)
		}
	}
	return c
}

// txn decodes Txn { repeated conditions = 1; repeated then = 2; repeated otherwise = 3 }.
func (d *decoder) txn(data []byte) *statepb.Txn {
	t := new(statepb.Txn)
	for _, f := range d.fields(data) {
		switch f.id {
		case 1:
			t.Conditions = append(t.Conditions, d.condition(f.bytes))
		case 2:
			t.Then = append(t.Then, d.op(f.bytes))
		case 3:
			t.Otherwise = append(t.Otherwise, d.op(f.bytes))
		default:
			d.fail("field %d of a transaction", f.id)
		}
	}
	return t
}

// condition decodes Condition { oneof { key_at = 1; held = 2; value_is = 3 } }.
func (d *decoder) condition(data []byte) *statepb.Condition {
	test := d.oneOf(data)
	fields := d.fields(test.bytes)
	first, second, third := get(fields, 1), get(fields, 2), get(fields, 3)

	c := &statepb.Condition{Name: string(first.bytes)}
	switch test.id {
	case 1: // KeyAt { key = 1; revision = 2; exists = 3 }
		c.Test, c.Revision = statepb.Condition_KEY_AT, second.number
		if third.number != 0 {
			c.Test = statepb.Condition_KEY_EXISTS
		}
	case 2: // Held { queue = 1; token = 2; first = 3 }
		queue := unmarshal(d, new(statepb.QueueName), first.bytes)
		c.Test, c.Queue, c.Name = statepb.Condition_SLOT_HOLDS, queue.Kind, queue.Name
		c.Token, c.First = second.number, third.number
	case 3: // ValueIs { key = 1; value = 2 }
		c.Test, c.Value = statepb.Condition_VALUE_IS, second.bytes
	default:
		d.fail("condition %d", test.id)
	}
	return c
}

// op decodes Op { oneof { put = 1; delete = 2; delete_prefix = 3; get = 4 } }. The first field of
// each is the key or the prefix.
func (d *decoder) op(data []byte) *statepb.Op {
	kind := d.oneOf(data)
	fields := d.fields(kind.bytes)

	op := &statepb.Op{Key: string(get(fields, 1).bytes)}
	switch kind.id {
	case 1: // Put { key = 1; value = 2; ttl_ms = 3; session = 4 }
		op.Kind, op.Value = statepb.Op_SET, get(fields, 2).bytes
		op.TtlMs, op.Session = get(fields, 3).number, get(fields, 4).number
	case 2:
		op.Kind = statepb.Op_DELETE
	case 3:
		op.Kind = statepb.Op_DELETE_PREFIX
	case 4:
		op.Kind = statepb.Op_GET
	default:
		d.fail("operation %d", kind.id)
	}
	return op
}
