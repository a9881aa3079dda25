package migrate

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// A snapshot is a stream of messages, each after its length as a varint, with one of these fields.
const (
	headerPart = 1 + iota
	clusterPart
	sessionPart
	itemPart
	queuePart
	slotPart // of the last queue
	eventPart
	proposerPart
	answerPart // of the last proposer
	changePart
	trailerPart
)

// maxPart is the largest size of a part, in bytes.
const maxPart = 32 << 20

// restorer is a machine that is being restored.
type restorer struct {
	*machine
	decoder

	queue    *queue
	proposer *proposer
	complete bool
}

// restore replaces the cluster's initial state with the state in a snapshot.
func (m *machine) restore(file io.Reader) error {
	r := &restorer{machine: m}
	stream := bufio.NewReader(file)

	for r.err == nil {
		part, err := readPart(stream)
		switch {
		case errors.Is(err, io.EOF) && r.complete:
			return nil
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			r.fail("it ends before its trailer")
		case err != nil:
			return err
		default:
			r.restorePart(r.oneOf(part))
		}
	}
	return r.err
}

func readPart(stream *bufio.Reader) ([]byte, error) {
	size, err := binary.ReadUvarint(stream)
	if err != nil {
		return nil, err
	}
	if size > maxPart {
		return nil, fmt.Errorf("%w: a part of %d bytes", errMalformed, size)
	}

	part := make([]byte, size)
	_, err = io.ReadFull(stream, part)
	return part, err
}

func (r *restorer) restorePart(part field) {
	d, data := &r.decoder, part.bytes

	switch part.id {
	case headerPart:
		h := unmarshal(d, new(statepb.Header), data)
		r.index, r.term, r.revision, r.time = h.Index, h.Term, h.Revision, h.Time
	case clusterPart:
		r.restoreCluster(data)
	case sessionPart:
		s := unmarshal(d, new(statepb.Session), data)
		r.addSession(s.Id, s.Member, s.Client)
	case itemPart:
		r.replaceItem(nil, unmarshal(d, new(statepb.Item), data))
	case queuePart: // Queue { name = 1; limit = 2; revision = 3 }
		fields := d.fields(data)
		name := unmarshal(d, new(statepb.QueueName), get(fields, 1).bytes)
		r.queue = &queue{name: nameOf(name), limit: get(fields, 2).number}
	case slotPart:
		r.restoreSlot(unmarshal(d, new(statepb.Slot), data))
	case eventPart:
		e := unmarshal(d, new(statepb.Event), data)
		r.addEvent(e.Name, e.Revision)
	case proposerPart:
		p := unmarshal(d, new(statepb.Proposer), data)
		r.proposer = &proposer{member: p.Member, incarnation: p.Incarnation, low: p.Low, read: make(map[uint64]int)}
		r.proposers[p.Id] = r.proposer
	case answerPart:
		r.restoreAnswer(unmarshal(d, new(statepb.Answer), data))
	case changePart:
	case trailerPart:
		r.complete = true
	default:
		r.fail("part %d", part.id)
	}
}

// restoreCluster decodes Cluster { id = 1; feature = 2; repeated members = 3; limits = 5 }, with
// Member { raft_id = 1; directory = 5 }. The other fields are in the identity, or were never set.
func (r *restorer) restoreCluster(data []byte) {
	for _, f := range r.fields(data) {
		switch f.id {
		case 1:
			r.clusterID = string(f.bytes)
		case 2:
			r.feature = f.number
		case 3:
			member := r.fields(f.bytes)
			r.directories[get(member, 1).number] = string(get(member, 5).bytes)
		case 5:
			r.configured = unmarshal(&r.decoder, new(statepb.Limits), f.bytes)
		}
	}

	var valid bool
	if r.limits, valid = withDefaults(r.configured); !valid {
		r.fail("invalid limits")
	}
}

func (r *restorer) restoreSlot(s *statepb.Slot) {
	if r.queue == nil || r.sessions[s.Session] == nil {
		r.fail("slot %d has no queue or no session", s.Token)
		return
	}
	r.insertSlot(r.queue, len(r.queue.slots), s)
}

func (r *restorer) restoreAnswer(a *statepb.Answer) {
	if r.proposer == nil {
		r.fail("answer %d has no proposer", a.Seq)
		return
	}

	size := 0
	for _, op := range a.Result.GetOps() {
		size += len(op.Value)
	}
	r.proposer.read[a.Seq] = size
	r.proposer.totalRead += size
}
