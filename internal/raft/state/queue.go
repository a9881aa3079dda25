package state

import (
	"cmp"
	"iter"
	"slices"
	"sort"
	"strings"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Slot is a position in a queue. Slots are never modified, only replaced.
type Slot struct {
	Token      uint64 // identifies the slot: the revision at which it was added
	Session    uint64
	Member     string
	Data       []byte // read-only
	Revision   uint64 // of the slot's last change
	Since      uint64 // agreed time at which the slot was added
	Precedence uint64
	Revoked    bool   // the holder was asked to release the slot
	Limit      uint64 // the slot holds only while at most this many slots hold; 0: all hold
	LeadToken  uint64 // the revision at which a waiting member of a group began to lead, else 0

	// Granted is the agreed time at which the slot began to hold, or became the first of a group
	// without a limit. No command depends on it, and snapshots omit it. So it is 0 for a slot that
	// waits, and for one that already held in the snapshot that this machine has restored.
	Granted uint64
}

// FencingToken returns the token that the slot's holder shows to other stores.
func (s *Slot) FencingToken() uint64 { return cmp.Or(s.LeadToken, s.Token) }

func (s *Slot) size() int64 { return slotSize(s.Member, s.Data) }

func slotSize(member string, data []byte) int64 {
	return int64(len(member)+len(data)) + slotOverhead
}

func (s *Slot) encode() *statepb.Slot {
	return &statepb.Slot{
		Token: s.Token, Session: s.Session, Member: s.Member, Data: s.Data,
		Revision: s.Revision, Since: s.Since, Precedence: s.Precedence, Revoked: s.Revoked, Limit: s.Limit,
		LeadToken: s.LeadToken,
	}
}

// DecodeSlot returns the slot in a result or a snapshot.
func DecodeSlot(s *statepb.Slot) *Slot {
	return &Slot{
		Token: s.GetToken(), Session: s.GetSession(), Member: s.GetMember(), Data: s.GetData(),
		Revision: s.GetRevision(), Since: s.GetSince(), Precedence: s.GetPrecedence(), Revoked: s.GetRevoked(), Limit: s.GetLimit(),
		LeadToken: s.GetLeadToken(),
	}
}

// Queue is a view of the queue of a lock or a group. It is valid until the next Apply.
type Queue struct {
	Kind     statepb.QueueName_Kind
	Name     string
	Revision uint64  // of the queue's last change
	Slots    []*Slot // from the head; read-only

	holders holders
}

// Holding returns how many slots hold. They are at the head: a slot holds if its
// position is below the limit of every slot up to and including itself.
func (q Queue) Holding() int { return q.holders.count }

// Limit returns how many slots may hold until the queue changes, 0 for all.
func (q Queue) Limit() uint64 {
	if len(q.Slots) == 0 || q.Slots[0].Limit == 0 {
		return 0
	}
	if holding := q.Holding(); holding < len(q.Slots) {
		return uint64(holding)
	}
	return q.holders.limit
}

// Find returns the position of the slot with this Token or LeadToken, where 0 is the head.
func (q Queue) Find(token uint64) (position int, ok bool) {
	// Tokens ascend, unless slots have different precedences.
	position = sort.Search(len(q.Slots), func(i int) bool { return q.Slots[i].Token >= token })
	if position < len(q.Slots) && q.Slots[position].Token == token {
		return position, true
	}

	position = slices.IndexFunc(q.Slots, func(s *Slot) bool { return s.Token == token || s.FencingToken() == token })
	return position, position >= 0
}

// insertPosition returns where a new slot with that precedence goes: behind the holders, and behind
// the waiting slots whose precedence value is the same or lower.
func (q Queue) insertPosition(precedence uint64) int {
	holding := q.Holding()
	waiting := q.Slots[holding:]
	return holding + sort.Search(len(waiting), func(i int) bool { return waiting[i].Precedence > precedence })
}

// queue is a queue in the state. It has at least one slot: empty queues are deleted.
type queue struct {
	Queue
	epoch     uint64 // the machine's epoch when the queue was created or copied
	waiting   int    // slots that do not hold, as counted in Machine.waiting
	granted   int    // slots at the head that noteGrants has seen
	nodeSlots int    // slots that do not belong to clients

	withdrawals withdrawals // snapshots do not read them
}

// slotKey identifies a slot among those of one session.
type slotKey struct {
	kind         statepb.QueueName_Kind
	name, member string
}

// Queue returns the queue of that name, or false if it has no slots. The view is valid until the next Apply.
func (m *Machine) Queue(kind statepb.QueueName_Kind, name string) (Queue, bool) {
	if q, ok := m.queues[kind].Get(name); ok {
		return q.Queue, true
	}
	return Queue{}, false
}

// Queues iterates over the queues whose names begin with prefix and are greater than after, by
// name. It skips the queues of shards, unless prefix begins with ShardPrefix. It is valid until the
// next Apply.
func (m *Machine) Queues(kind statepb.QueueName_Kind, prefix, after string) iter.Seq[Queue] {
	return func(yield func(Queue) bool) {
		m.queues[kind].Ascend(max(prefix, after), func(name string, q *queue) bool {
			if name == after && after != "" {
				return true
			}
			if !strings.HasPrefix(name, prefix) {
				return false
			}
			return isShardQueue(name) && !isShardQueue(prefix) || yield(q.Queue)
		})
	}
}

// mutableQueue returns the queue of that name to be modified: a copy if a snapshot shares it, or a
// new queue if it does not exist.
func (m *Machine) mutableQueue(kind statepb.QueueName_Kind, name string) *queue {
	q, exists := m.queues[kind].Get(name)
	if exists && q.epoch == m.epoch {
		return q
	}
	if exists {
		q = new(*q)
		q.epoch, q.Slots = m.epoch, slices.Clone(q.Slots)
	} else {
		q = &queue{Kind: kind, Name: name, epoch: m.epoch}
		m.otherBytes += queueSize(name)
		if isShardQueue(name) {
			m.shardQueues[kind]++
		}
	}
	m.queues[kind].Set(name, q)
	return q
}

func queueSize(name string) int64 { return int64(len(name)) + queueOverhead }

func (m *Machine) insertSlot(q *queue, i int, s *Slot) {
	q.Slots = slices.Insert(q.Slots, i, s)
	q.holders.extend(q.Slots)
	owner, _ := m.sessions.Get(s.Session)
	owner.addSlot(slotKey{q.Kind, q.Name, s.Member}, s.Token)
	m.chargeSlot(q, owner.Session, s, 1)
}

// removeSlots removes the first count slots in q[from:] that match, and removes the queue if no
// slots remain. Its cost does not depend on the number of slots behind them. It returns how many of
// the former holders are left: pass that to promote.
func (m *Machine) removeSlots(q *queue, from, count int, match func(*Slot) bool) (held int) {
	kept, to := q.Slots[:from], from
	last := count == len(q.Slots)
	for ; count > 0; to++ {
		s := q.Slots[to]
		if !match(s) {
			kept = append(kept, s)
			continue
		}

		count--
		if len(kept) < q.holders.count {
			q.holders.remove(s)
		}
		if len(kept) < q.granted {
			q.granted--
		}
		owner, _ := m.sessions.Get(s.Session)
		delete(owner.slots, slotKey{q.Kind, q.Name, s.Member})
		m.chargeSlot(q, owner.Session, s, -1)
		if !last {
			q.withdrawals.add(Withdrawal{Revision: m.revision, Token: s.Token, Removed: true})
		}
	}

	// Close the gap from the shorter side.
	if gap := to - len(kept); len(kept) < len(q.Slots)-to {
		copy(q.Slots[gap:], kept)
		clear(q.Slots[:gap])
		q.Slots = q.Slots[gap:]
	} else {
		q.Slots = slices.Delete(q.Slots, len(kept), to)
	}
	held = q.holders.count
	q.holders.extend(q.Slots)

	if len(q.Slots) == 0 {
		m.queues[q.Kind].Delete(q.Name)
		m.otherBytes -= queueSize(q.Name)
		if isShardQueue(q.Name) {
			m.shardQueues[q.Kind]--
		}
	}
	return held
}

// promote gives a new token to each member of a group that has just begun to lead. These are the
// holders from position held on. They need new tokens because waiting members are ordered by
// precedence, so a member may have entered before the leader that it succeeds. Each new token is a
// change with its own revision.
func (m *Machine) promote(q *queue, held int) {
	if q.Kind != statepb.QueueName_GROUP || m.cluster.Feature < LeadTokenFeature {
		return
	}

	for i := held; i < q.Holding(); i++ {
		leader := *q.Slots[i]
		leader.LeadToken = m.revision + 1
		m.replaceSlot(q.Queue, i, &leader)
	}
}

// recordQueue records a change of q in the current revision.
func (m *Machine) recordQueue(q *queue) {
	c := Change{Revision: m.revision, Kind: statepb.Change_QUEUE, Queue: q.Kind, Name: q.Name, Previous: q.Revision}
	if isShardQueue(q.Name) && m.cluster.Feature >= shardHistoryFeature {
		m.report()
		m.out.Changes = append(m.out.Changes, c) // a rebalance must not displace the changes of keys
	} else {
		m.history.add(c)
	}

	q.withdrawals.since = cmp.Or(q.withdrawals.since, q.Revision, m.revision)
	q.Revision = m.revision
	m.countWaiting(q)
	m.stampGrants(q)
	m.noteGrants(q)
}

// countWaiting updates the number of waiting slots after a change of q.
func (m *Machine) countWaiting(q *queue) {
	if isShardQueue(q.Name) {
		return
	}

	now := len(q.Slots) - q.Holding()
	m.waiting[q.Kind] += now - q.waiting
	q.waiting = now
}

// enter adds a slot to a queue.
func (m *Machine) enter(e *statepb.Enter) *statepb.Result {
	kind, name := e.Queue.GetKind(), e.Queue.GetName()
	if refused := m.checkEnter(e); refused != nil {
		return refused
	}
	s, ok := m.sessions.Get(e.Session)
	if !ok {
		return m.noSession(e.Session)
	}
	size := slotSize(e.Member, e.Data)
	q, exists := m.Queue(kind, name)
	if !exists {
		size += queueSize(name)
	} else if (q.Slots[0].Limit == 0) != (e.Limit == 0) {
		return m.limitMismatch(q.Limit(), e.Limit)
	}
	if token, ok := s.slots[slotKey{kind, name, e.Member}]; ok {
		i, _ := q.Find(token)
		if own := q.Slots[i].Limit; own != e.Limit {
			return m.limitMismatch(own, e.Limit)
		}
		if e.OnlyIfHeld && i >= q.Holding() {
			return m.notHeld(q)
		}
		return &statepb.Result{Revision: m.revision, Token: token, Position: uint64(i), Limit: q.Limit()}
	}
	i := q.insertPosition(e.Precedence)
	slot := &Slot{
		Token: m.revision + 1, Session: e.Session, Member: e.Member, Data: e.Data,
		Revision: m.revision + 1, Since: m.time, Precedence: e.Precedence, Limit: e.Limit,
	}
	if e.OnlyIfHeld && (i > q.Holding() || !q.holders.admits(e.Limit)) {
		return m.notHeld(q)
	}
	if m.isFull(m.slotGauge(e.Queue), s.isClient()) {
		return m.refuse(statepb.Result_QUEUE_FULL, "the queue has %d slots", len(q.Slots))
	}
	if refused := m.checkOtherQuota(size, s.isClient()); refused != nil {
		return refused
	}
	if mutation.Bug(mutation.TokenReused) && i == 0 {
		slot.Token = 1
	}
	m.nextRevision()
	changed := m.mutableQueue(kind, name)
	m.insertSlot(changed, i, slot)
	m.recordQueue(changed)
	m.recordJoin(changed.Queue, s.Session)
	return &statepb.Result{Revision: m.revision, Token: slot.Token, Position: uint64(i), Limit: changed.Limit()}
}

func (m *Machine) checkEnter(e *statepb.Enter) *statepb.Result {
	if refused := m.checkName("queue", e.Queue.GetName()); refused != nil {
		return refused
	}
	if refused := m.checkName("member", e.Member); refused != nil {
		return refused
	}
	if e.Limit == 0 && e.Queue.GetKind() == statepb.QueueName_LOCK {
		return m.refuse(statepb.Result_INVALID, "limit: 0 is for groups only")
	}
	return m.checkData("data", e.Data)
}

func (m *Machine) limitMismatch(actual, wanted uint64) *statepb.Result {
	result := m.refuse(statepb.Result_LIMIT_MISMATCH, "in the queue with the limit %d, not %d", actual, wanted)
	result.Limit = actual
	return result
}

// notHeld returns the refusal with the slot at the head. The slot's data is left out because
// results are stored for a while.
func (m *Machine) notHeld(q Queue) *statepb.Result {
	head := q.Slots[0].encode()
	head.Data = nil
	return &statepb.Result{Code: statepb.Result_NOT_HELD, Revision: m.revision, Limit: q.Limit(), Holder: head}
}

// findSlot returns the queue of that name and the position of the slot with the token.
func (m *Machine) findSlot(name *statepb.QueueName, token uint64) (q Queue, i int, refused *statepb.Result) {
	if refused := m.checkName("queue", name.GetName()); refused != nil {
		return q, 0, refused
	}
	q, _ = m.Queue(name.GetKind(), name.GetName())
	i, ok := q.Find(token)
	if !ok {
		refused = m.refuse(statepb.Result_NO_SLOT, "no slot has the token %d", token)
	}
	return q, i, refused
}

func (m *Machine) leave(l *statepb.Leave) *statepb.Result {
	token := l.Token
	if token == 0 {
		if refused := m.checkName("member", l.Member); refused != nil {
			return refused
		}
		s, ok := m.sessions.Get(l.Session)
		if !ok {
			return m.noSession(l.Session)
		}
		token = s.slots[slotKey{l.Queue.GetKind(), l.Queue.GetName(), l.Member}]
	}
	q, i, refused := m.findSlot(l.Queue, token)
	if refused != nil {
		return refused
	}
	s := q.Slots[i]
	if l.Session != 0 && l.Session != s.Session || l.Member != "" && l.Member != s.Member {
		return m.refuse(statepb.Result_NO_SLOT, "the slot with the token %d belongs to another member", token)
	}
	if q.Kind == statepb.QueueName_LOCK { // releasing a lock is no event
		return m.removeSlot(q, i)
	}
	owner, _ := m.Session(s.Session)
	loss, _ := m.sessionEvent(owner, SessionOpen).loss(q, i, 1, func(other *Slot) bool { return other == s })
	result := m.removeSlot(q, i)
	m.recordLoss(loss)
	return result
}

func (m *Machine) removeSlot(q Queue, i int) *statepb.Result {
	m.nextRevision()
	changed := m.mutableQueue(q.Kind, q.Name)
	held := m.removeSlots(changed, i, 1, func(*Slot) bool { return true })
	m.recordQueue(changed)
	m.promote(changed, held)
	return m.ok()
}

// updateSlot replaces a slot's data.
func (m *Machine) updateSlot(u *statepb.UpdateSlot) *statepb.Result {
	if refused := m.checkData("data", u.Data); refused != nil {
		return refused
	}
	q, i, refused := m.findSlot(u.Queue, u.Token)
	if refused != nil {
		return refused
	}
	s := *q.Slots[i]
	owner, _ := m.Session(s.Session)
	growth := int64(len(u.Data) - len(s.Data))
	if refused := m.checkOtherQuota(growth, owner.isClient()); refused != nil {
		return refused
	}
	s.Data = u.Data
	m.charge(owner, growth)
	return m.replaceSlot(q, i, &s)
}

func (m *Machine) replaceSlot(q Queue, i int, s *Slot) *statepb.Result {
	s.Revision = m.nextRevision()
	changed := m.mutableQueue(q.Kind, q.Name)
	if s.Revoked && !changed.Slots[i].Revoked {
		changed.withdrawals.add(Withdrawal{Revision: s.Revision, Token: s.Token})
		m.noteGrant(s, s.Revision)
	}
	changed.Slots[i] = s
	m.recordQueue(changed)
	return m.ok()
}

// revoke asks a holder to release its slot (S13). A waiting slot is removed at once.
func (m *Machine) revoke(r *statepb.Revoke) *statepb.Result {
	q, i, refused := m.findSlot(r.Queue, r.Token)
	if refused != nil {
		return refused
	}
	if i >= q.Holding() {
		return m.removeSlot(q, i)
	}
	s := *q.Slots[i]
	if s.Revoked {
		return m.ok()
	}
	s.Revoked = true
	owner, _ := m.Session(s.Session)
	e := m.sessionEvent(owner, SessionOpen)
	e.Kind, e.Queue, e.Member, e.Revoked = q.Kind, q.Name, SlotName(s.Member), true
	m.out.Events = append(m.out.Events, e)
	return m.replaceSlot(q, i, &s)
}
