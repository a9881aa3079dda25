package migrate

import (
	"slices"
	"sort"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Sessions and queues are not converted. They matter because their changes take revisions, and
// because transactions and the quota depend on them.

type session struct {
	member uint64
	client string             // "" for a node's own session
	keys   map[string]bool    // ephemeral
	slots  map[slotKey]uint64 // tokens
}

type queueName struct {
	kind statepb.QueueName_Kind
	name string
}

func nameOf(q *statepb.QueueName) queueName { return queueName{q.GetKind(), q.GetName()} }

func (n queueName) size() int64 { return int64(len(n.name)) + overhead }

// slotKey identifies a slot among those of one session.
type slotKey struct {
	queue  queueName
	member string
}

// queue is a lock or a group with at least one slot.
type queue struct {
	name  queueName
	limit uint64 // of holders, 0 for all
	slots []*statepb.Slot
}

// holding returns how many slots hold the lock or lead the group. They are at the head of the queue.
func (q *queue) holding() int {
	if q.limit == 0 {
		return len(q.slots)
	}
	return int(min(q.limit, uint64(len(q.slots))))
}

func slotSize(s *statepb.Slot) int64 { return int64(len(s.Member)+len(s.Data)) + overhead }

func sessionSize(client string) int64 { return int64(len(client)) + overhead }

func (m *machine) openSession(o *statepb.OpenSession) {
	l := m.limits
	valid := m.isMember(o.Member) && m.validText(o.Client) && l.MinTtlMs <= o.TtlMs && o.TtlMs <= l.MaxTtlMs
	if !valid || m.clients[o.Client] || uint64(len(m.sessions)) >= l.Sessions || !m.fits(sessionSize(o.Client)) {
		return
	}

	m.revision++
	m.addSession(m.revision, o.Member, o.Client)
}

func (m *machine) addSession(id, member uint64, client string) {
	m.sessions[id] = &session{
		member: member,
		client: client,
		keys:   make(map[string]bool),
		slots:  make(map[slotKey]uint64),
	}
	m.size += sessionSize(client)
	if client != "" {
		m.clients[client] = true
	}
}

// endSession ends a session with everything that it owns, in one revision.
func (m *machine) endSession(id uint64) {
	s := m.sessions[id]
	if s == nil {
		return
	}

	for key := range s.keys {
		item, _ := m.items.Get(key)
		m.replaceItem(item, nil)
	}
	for key, token := range s.slots {
		m.removeSlot(m.findSlot(key.queue, token))
	}

	delete(m.sessions, id)
	delete(m.clients, s.client)
	m.size -= sessionSize(s.client)
	m.revision++
}

// findSlot returns a queue and the position of the slot with the token, which is -1 if there is none.
func (m *machine) findSlot(name queueName, token uint64) (*queue, int) {
	q := m.queues[name]
	if q == nil {
		return nil, -1
	}
	return q, slices.IndexFunc(q.slots, func(s *statepb.Slot) bool { return s.Token == token })
}

// insertSlot adds a slot of an open session. The first slot adds the queue to the state.
func (m *machine) insertSlot(q *queue, i int, s *statepb.Slot) {
	if len(q.slots) == 0 {
		m.queues[q.name] = q
		m.size += q.name.size()
	}

	q.slots = slices.Insert(q.slots, i, s)
	m.sessions[s.Session].slots[slotKey{q.name, s.Member}] = s.Token
	m.size += slotSize(s)
}

// removeSlot undoes insertSlot.
func (m *machine) removeSlot(q *queue, i int) {
	s := q.slots[i]
	q.slots = slices.Delete(q.slots, i, i+1)
	delete(m.sessions[s.Session].slots, slotKey{q.name, s.Member})
	m.size -= slotSize(s)

	if len(q.slots) == 0 {
		delete(m.queues, q.name)
		m.size -= q.name.size()
	}
}

func (m *machine) enter(e *statepb.Enter) {
	name, owner := nameOf(e.Queue), m.sessions[e.Session]
	if !m.validName(name.name) || !m.validName(e.Member) || !m.validData(e.Data) || owner == nil {
		return
	}
	if e.Limit == 0 && name.kind == statepb.QueueName_LOCK {
		return
	}

	slot := &statepb.Slot{
		Token:      m.revision + 1,
		Session:    e.Session,
		Member:     e.Member,
		Data:       e.Data,
		Precedence: e.Precedence,
	}
	q, growth := m.queues[name], slotSize(slot)
	if q == nil {
		q = &queue{name: name, limit: e.Limit}
		growth += name.size()
	}

	_, entered := owner.slots[slotKey{name, e.Member}]
	length := uint64(len(q.slots))
	mustWait := q.limit != 0 && length >= q.limit
	if entered || q.limit != e.Limit || mustWait && e.OnlyIfHeld || length >= m.limits.QueueSlots || !m.fits(growth) {
		return
	}

	waiting := q.slots[q.holding():]
	ahead := sort.Search(len(waiting), func(i int) bool { return waiting[i].Precedence > e.Precedence })
	m.insertSlot(q, q.holding()+ahead, slot)
	m.revision++
}

func (m *machine) leave(l *statepb.Leave) {
	name, token := nameOf(l.Queue), l.Token
	if token == 0 {
		owner := m.sessions[l.Session]
		if owner == nil || !m.validName(l.Member) {
			return
		}
		token = owner.slots[slotKey{name, l.Member}]
	}

	q, i := m.findSlot(name, token)
	if i < 0 || !m.validName(name.name) {
		return
	}
	if s := q.slots[i]; l.Session != 0 && l.Session != s.Session || l.Member != "" && l.Member != s.Member {
		return
	}

	m.removeSlot(q, i)
	m.revision++
}

func (m *machine) updateSlot(u *statepb.UpdateSlot) {
	q, i := m.findSlot(nameOf(u.Queue), u.Token)
	if i < 0 || !m.validName(q.name.name) || !m.validData(u.Data) {
		return
	}

	if growth := int64(len(u.Data) - len(q.slots[i].Data)); m.fits(growth) {
		q.slots[i].Data = u.Data
		m.size += growth
		m.revision++
	}
}

// revoke marks a holder, or removes a slot that waits.
func (m *machine) revoke(r *statepb.Revoke) {
	q, i := m.findSlot(nameOf(r.Queue), r.Token)
	switch {
	case i < 0 || !m.validName(q.name.name):
	case i >= q.holding():
		m.removeSlot(q, i)
		m.revision++
	case !q.slots[i].Revoked:
		q.slots[i].Revoked = true
		m.revision++
	}
}
