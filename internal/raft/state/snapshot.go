package state

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"io"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith/internal/raft/state/keytree"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// format is the version of the snapshot stream.
const format = 1

// Snapshot is a machine's state at one index. It shares memory with the machine, which may
// apply further entries while another goroutine reads the snapshot. Indexes, such as what a
// session owns, are not part of it: Restore rebuilds them.
type Snapshot struct {
	header    statepb.Header
	cluster   *statepb.Cluster
	observers []*statepb.Observer
	sessions  sortedMap[uint64, *session]
	items     keytree.View[version]
	queues    [queueKinds]sortedMap[string, *queue]
	events    sortedMap[string, uint64]
	proposers []proposer // by ID
	changes   []Change
}

// Snapshot returns the current state. It takes microseconds, since it copies no keys. Nothing else
// may use the machine meanwhile.
func (m *Machine) Snapshot() *Snapshot {
	m.epoch++ // the snapshot shares all queues of earlier epochs
	s := &Snapshot{
		cluster:   m.cluster,
		observers: m.observers,
		sessions:  m.sessions.clone(),
		items:     m.items.Freeze(),
		events:    m.events.clone(),
		changes:   m.history.changes,
	}
	s.header.Format = format
	s.header.Index, s.header.Term = m.index, m.term
	s.header.Revision, s.header.Time, s.header.Compacted = m.revision, m.time, m.history.compacted
	for kind := range m.queues {
		s.queues[kind] = m.queues[kind].clone()
	}
	for _, p := range m.proposers {
		shared := *p
		shared.results = slices.Clone(p.results)
		s.proposers = append(s.proposers, shared)
	}
	slices.SortFunc(s.proposers, func(a, b proposer) int { return cmp.Compare(a.id, b.id) })
	return s
}

// WithoutHistory returns a snapshot that has no deleted or replaced values. It lacks the changes
// that are kept for watches, and the results that are kept for retries, with the values that they
// have read. So a member of the same cluster cannot use it (S8). It suits [Machine.StartCluster],
// which discards both anyway.
func (s *Snapshot) WithoutHistory() *Snapshot {
	bare := &Snapshot{
		cluster:   s.cluster,
		observers: s.observers,
		sessions:  s.sessions,
		items:     s.items,
		queues:    s.queues,
		events:    s.events,
	}
	proto.Merge(&bare.header, &s.header)
	bare.header.Compacted = bare.header.Revision

	for _, p := range s.proposers {
		bare.proposers = append(bare.proposers, proposer{id: p.id, member: p.member, incarnation: p.incarnation, low: p.low})
	}
	return bare
}

// Index returns the index of the last entry that the snapshot covers.
func (s *Snapshot) Index() uint64 { return s.header.Index }

// Cluster returns the cluster's members and settings.
func (s *Snapshot) Cluster() *statepb.Cluster { return s.cluster }

// Revision returns the revision of the last change.
func (s *Snapshot) Revision() uint64 { return s.header.Revision }

// Len returns the number of keys.
func (s *Snapshot) Len() int { return s.items.Len() }

// Term returns the term of the last entry that the snapshot covers.
func (s *Snapshot) Term() uint64 { return s.header.Term }

// WriteTo writes the snapshot as a stream for Restore. Equal states produce equal bytes. It
// returns the number of bytes written and the first error of w.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) {
	p := &partWriter{w: bufio.NewWriterSize(w, 64<<10)}
	p.write(&statepb.Snapshot{Part: &statepb.Snapshot_Header{Header: &s.header}})
	p.write(&statepb.Snapshot{Part: &statepb.Snapshot_Cluster{Cluster: s.cluster}})
	for _, o := range s.observers {
		p.write(&statepb.Snapshot{Part: &statepb.Snapshot_Observer{Observer: o}})
	}
	s.sessions.Scan(func(_ uint64, s *session) bool {
		return p.write(&statepb.Snapshot{Part: &statepb.Snapshot_Session{Session: &statepb.Session{
			Id: s.ID, Member: s.Member, Client: s.Client, TtlMs: s.TTL,
		}}})
	})
	s.writeItems(p)
	for _, queues := range s.queues {
		queues.Scan(func(_ string, q *queue) bool {
			name := &statepb.QueueName{Kind: q.Kind, Name: q.Name}
			ok := p.write(&statepb.Snapshot{Part: &statepb.Snapshot_Queue{Queue: &statepb.Queue{Name: name, Revision: q.Revision}}})
			for _, slot := range q.Slots {
				ok = ok && p.write(&statepb.Snapshot{Part: &statepb.Snapshot_Slot{Slot: slot.encode()}})
			}
			return ok
		})
	}
	s.events.Scan(func(name string, revision uint64) bool {
		return p.write(&statepb.Snapshot{Part: &statepb.Snapshot_Event{Event: &statepb.Event{Name: name, Revision: revision}}})
	})
	for _, from := range s.proposers {
		p.write(&statepb.Snapshot{Part: &statepb.Snapshot_Proposer{Proposer: &statepb.Proposer{
			Id: from.id, Member: from.member, Incarnation: from.incarnation, Low: from.low,
		}}})
		for _, r := range from.results {
			p.write(&statepb.Snapshot{Part: &statepb.Snapshot_Answer{Answer: &statepb.Answer{Seq: r.seq, Result: r.Message()}}})
		}
	}
	s.writeChanges(p)
	p.write(&statepb.Snapshot{Part: &statepb.Snapshot_Trailer{Trailer: &statepb.Trailer{Parts: p.parts}}})
	if p.err == nil {
		p.err = p.w.Flush()
	}
	return p.n - int64(p.w.Buffered()), p.err
}

// writeItems uses one message for all keys, so that they leave no garbage.
func (s *Snapshot) writeItems(p *partWriter) {
	item := new(statepb.Item)
	part := &statepb.Snapshot{Part: &statepb.Snapshot_Item{Item: item}}
	s.items.Ascend("", func(key string, v *version) bool {
		*item = statepb.Item{Key: key, Value: v.value, Revision: v.revision, Created: v.created, Expires: v.expires, Session: v.session}
		return p.write(part)
	})
}

// writeChanges writes the history. Like writeItems, it reuses one message.
func (s *Snapshot) writeChanges(p *partWriter) {
	change := new(statepb.Change)
	part := &statepb.Snapshot{Part: &statepb.Snapshot_Change{Change: change}}
	for _, c := range s.changes {
		*change = statepb.Change{Revision: c.Revision, Kind: c.Kind, Name: c.Name, Previous: c.Previous, Queue: c.Queue}
		if c.Item != nil {
			change.Value, change.Created = c.Item.Value, c.Item.Created
			change.Expires, change.Session = c.Item.Expires, c.Item.Session
		}
		p.write(part)
	}
}

// partWriter writes parts, each after its length, until an error occurs.
type partWriter struct {
	w     *bufio.Writer
	buf   []byte
	n     int64 // bytes given to w
	parts uint64
	err   error
}

// write writes a part, and reports whether all writes so far have succeeded.
func (p *partWriter) write(part *statepb.Snapshot) bool {
	if p.err != nil {
		return false
	}
	size := part.SizeVT()
	p.buf = slices.Grow(p.buf[:0], binary.MaxVarintLen64+size)
	p.buf = binary.AppendUvarint(p.buf, uint64(size))
	prefix := len(p.buf)
	p.buf = p.buf[:prefix+size]
	if _, p.err = part.MarshalToSizedBufferVT(p.buf[prefix:]); p.err != nil {
		return false
	}
	var n int
	n, p.err = p.w.Write(p.buf)
	p.n += int64(n)
	p.parts++
	return p.err == nil
}
