package migrate

import (
	"cmp"
	"fmt"
	"maps"
	"unicode/utf8"

	"github.com/tidwall/btree"
	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/raft/wal"
)

const (
	maxExpiredPerEntry = 1000     // keys
	maxTxnRead         = 1 << 20  // bytes of values that one transaction may return
	maxUnacknowledged  = 32 << 20 // bytes of such values for one proposer

	// The quota charges these in addition to names and content.
	overhead      = 160 // of a key, a slot, a queue or a session
	eventOverhead = 128
)

// machine is the state machine of release 0.2.0, without results and history: it decides only what
// effect a command has, if any. Its rules must never change.
type machine struct {
	index, term    uint64 // of the last entry applied
	revision, time uint64
	size           int64 // of everything; there is one quota

	clusterID   string
	feature     uint64
	directories map[uint64]string // of all members, by Raft ID; "" until a member is admitted
	configured  *statepb.Limits   // nil if they were never set
	limits      *statepb.Limits   // with defaults

	items            btree.Map[string, *statepb.Item] // items are replaced, never modified
	expiring         *btree.BTreeG[*statepb.Item]
	events           btree.Map[string, uint64]
	eventsByRevision btree.Map[uint64, string]
	sessions         map[uint64]*session
	clients          map[string]bool // that have a session
	queues           map[queueName]*queue
	proposers        map[uint64]*proposer // by ID

	changed changes // by the last entry
}

// proposer remembers which of its commands were executed.
type proposer struct {
	member, incarnation, low uint64

	read      map[uint64]int // bytes of values that each command returned, by sequence number
	totalRead int
}

// newMachine returns the first state of a cluster.
func newMachine(r *record) *machine {
	m := &machine{
		index:       firstIndex,
		term:        firstTerm,
		clusterID:   r.ClusterID,
		feature:     1,
		directories: make(map[uint64]string),
		sessions:    make(map[uint64]*session),
		clients:     make(map[string]bool),
		queues:      make(map[queueName]*queue),
		proposers:   make(map[uint64]*proposer),
		expiring: btree.NewBTreeG(func(a, b *statepb.Item) bool {
			return cmp.Or(cmp.Compare(a.Expires, b.Expires), cmp.Compare(a.Key, b.Key)) < 0
		}),
	}
	m.limits, _ = withDefaults(nil)

	for _, member := range r.Members {
		m.directories[member.RaftID] = member.Directory
	}
	return m
}

// apply applies the entry that follows the last one.
func (m *machine) apply(raw wal.Entry) error {
	e, err := decodeEntry(raw.Data)
	if err != nil {
		return fmt.Errorf("entry %d: %w", raw.Index, err)
	}

	m.index, m.term, m.changed = raw.Index, raw.Term, changes{}
	if len(raw.Data) == 0 {
		return nil
	}

	sameTerm := e.term == m.term // else a later leader committed it, and its time and expiries are void
	if sameTerm {
		m.time = max(m.time, e.time)
	}
	m.expireKeys()
	if sameTerm {
		for _, id := range e.ended {
			m.endSession(id)
		}
	}

	for _, b := range e.batches {
		if b.registration != nil {
			m.register(b.registration)
		} else {
			m.applyBatch(b)
		}
	}
	return nil
}

// register replaces the proposer of a member, and ends the member's own sessions.
func (m *machine) register(r *statepb.Registration) {
	if !m.isMember(r.Member) || m.proposers[m.index] != nil { // one registration in each entry
		return
	}

	for id, former := range m.proposers {
		if former.member != r.Member {
			continue
		}
		if r.Incarnation <= former.incarnation {
			return
		}

		delete(m.proposers, id)
		for id, s := range m.sessions { // the order does not matter without a history
			if s.member == r.Member && s.client == "" {
				m.endSession(id)
			}
		}
	}
	m.proposers[m.index] = &proposer{member: r.Member, incarnation: r.Incarnation, read: make(map[uint64]int)}
}

// applyBatch executes the commands of one proposer, each at most once.
func (m *machine) applyBatch(b batch) {
	p := m.proposers[b.proposer]
	if p == nil {
		return
	}

	if b.low > p.low {
		p.low = b.low
		maps.DeleteFunc(p.read, func(seq uint64, size int) bool {
			if seq < p.low {
				p.totalRead -= size
			}
			return seq < p.low
		})
	}

	for _, c := range b.commands {
		if _, done := p.read[c.Seq]; done || c.Seq < p.low || c.Seq-p.low >= m.limits.Window {
			continue
		}
		size := m.execute(c, min(maxTxnRead, maxUnacknowledged-p.totalRead))
		p.read[c.Seq] = size
		p.totalRead += size
	}
}

// execute runs a command and returns the size of the values that it has read.
func (m *machine) execute(c command, maxRead int) (read int) {
	if c.admission != nil {
		m.admit(*c.admission)
	}

	switch op := c.Op.(type) {
	case *statepb.Command_Txn:
		return m.txn(op.Txn, maxRead)
	case *statepb.Command_Fire:
		m.fire(op.Fire)
	case *statepb.Command_OpenSession:
		m.openSession(op.OpenSession)
	case *statepb.Command_EndSession:
		m.endSession(op.EndSession.Session)
	case *statepb.Command_Enter:
		m.enter(op.Enter)
	case *statepb.Command_Leave:
		m.leave(op.Leave)
	case *statepb.Command_UpdateSlot:
		m.updateSlot(op.UpdateSlot)
	case *statepb.Command_Revoke:
		m.revoke(op.Revoke)
	case *statepb.Command_SetLimits:
		m.setLimits(op.SetLimits.Limits)
	case *statepb.Command_RaiseFeature:
		if op.RaiseFeature.Level > m.feature {
			m.feature = op.RaiseFeature.Level
			m.revision++
		}
	}
	return 0
}

func (m *machine) isMember(raftID uint64) bool {
	_, ok := m.directories[raftID]
	return ok
}

// admit records the first state directory of a member.
func (m *machine) admit(a admission) {
	if m.validName(a.directory) && m.isMember(a.member) && m.directories[a.member] == "" {
		m.directories[a.member] = a.directory
		m.revision++
	}
}

func (m *machine) setLimits(configured *statepb.Limits) {
	limits, valid := withDefaults(configured)
	if !valid || proto.Equal(configured, m.configured) {
		return
	}

	m.configured, m.limits, m.changed.limits = configured, limits, true
	m.revision++
}

// withDefaults returns a copy of configured with defaults for zeros, and whether all values are in range.
func withDefaults(configured *statepb.Limits) (l *statepb.Limits, valid bool) {
	const day = 24 * 3600 * 1000

	l, valid = proto.CloneOf(cmp.Or(configured, &statepb.Limits{})), true
	for _, limit := range []struct {
		field                  *uint64
		min, defaultValue, max uint64
	}{
		{&l.KeyBytes, 64, 1 << 10, 16 << 10},
		{&l.ValueBytes, 1 << 10, 1 << 20, 16 << 20},
		{&l.StateBytes, 1 << 10, 1 << 30, 1 << 40},
		{&l.TxnOps, 1, 128, 4096},
		{&l.HistoryEvents, 1, 16 << 10, 16 << 20},
		{&l.HistoryBytes, 1, oldHistoryBytes, 1 << 36},
		{&l.QueueSlots, 1, 64 << 10, 1 << 20},
		{&l.Sessions, 1, 64 << 10, 1 << 20},
		{&l.Window, 8 << 10, 16 << 10, 64 << 10},
		{&l.MinTtlMs, 1, 500, 366 * day},
		{&l.MaxTtlMs, 1, day, 366 * day},
		{&l.Events, 1, 64 << 10, 1 << 20},
	} {
		*limit.field = cmp.Or(*limit.field, limit.defaultValue)
		valid = valid && limit.min <= *limit.field && *limit.field <= limit.max
	}
	return l, valid && l.MinTtlMs <= l.MaxTtlMs
}

// fits reports whether the state may grow by so many bytes.
func (m *machine) fits(growth int64) bool {
	return growth <= 0 || m.size+growth <= int64(m.limits.StateBytes)
}

func (m *machine) validName(s string) bool { return s != "" && m.validText(s) }

func (m *machine) validText(s string) bool {
	return uint64(len(s)) <= m.limits.KeyBytes && utf8.ValidString(s)
}

func (m *machine) validData(data []byte) bool { return uint64(len(data)) <= m.limits.ValueBytes }
