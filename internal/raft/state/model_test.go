package state

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// model is a simple implementation of the machine, with maps, lists and copies.
type model struct {
	revision, time, index uint64
	limits, set           *statepb.Limits
	items                 map[string]Item
	queues                map[slotKey]*modelQueue // keys without member
	sessions              map[uint64]Session
	events                map[string]uint64
	proposers             map[uint64]*modelProposer // by member
	changes               []string                  // all, also forgotten ones
	compacted             uint64                    // changes up to this revision are forgotten
}

type modelQueue struct {
	revision uint64
	slots    []Slot
}

// holds reports whether a slot holds: its position is below the limits of all slots up to and including itself.
func (q *modelQueue) holds(at int) bool {
	for _, s := range q.slots[:at+1] {
		if s.Limit != 0 && uint64(at) >= s.Limit {
			return false
		}
	}
	return true
}

// limit returns how many may hold; 0: all.
func (q *modelQueue) limit() uint64 {
	least := uint64(1 << 60)
	for at, s := range q.slots {
		switch {
		case s.Limit == 0:
			return 0
		case !q.holds(at):
			return uint64(at)
		}
		least = min(least, s.Limit)
	}
	return least
}

type modelProposer struct {
	id, incarnation, low uint64
	results              map[uint64]*statepb.Result
}

func newModel() *model {
	limits, _ := withDefaults(nil)
	return &model{
		limits: limits, items: map[string]Item{}, queues: map[slotKey]*modelQueue{},
		sessions: map[uint64]Session{}, events: map[string]uint64{}, proposers: map[uint64]*modelProposer{},
	}
}

func (m *model) clone() *model {
	c := *m
	c.items, c.sessions, c.events = maps.Clone(m.items), maps.Clone(m.sessions), maps.Clone(m.events)
	c.changes = slices.Clone(m.changes)
	c.queues = map[slotKey]*modelQueue{}
	for name, q := range m.queues {
		c.queues[name] = &modelQueue{q.revision, slices.Clone(q.slots)}
	}
	return &c
}

func (m *model) keySize() (size int64) {
	for _, i := range m.items {
		size += int64(len(i.Key)+len(i.Value)) + itemOverhead
	}
	return size
}

func (m *model) size() int64 {
	size := m.keySize()
	for name, q := range m.queues {
		size += int64(len(name.name)) + queueOverhead
		for _, s := range q.slots {
			size += int64(len(s.Member)+len(s.Data)) + slotOverhead
		}
	}
	for _, s := range m.sessions {
		size += int64(len(s.Client)) + sessionOverhead
	}
	for name := range m.events {
		size += int64(len(name)) + eventOverhead
	}
	return size
}

// changed records a change as text.
func (m *model) changed(kind statepb.Change_Kind, name string, previous uint64) {
	m.changes = append(m.changes, fmt.Sprintf("%d %v %s %d", m.revision, kind, name, previous))
}

func changeText(c Change) string {
	return fmt.Sprintf("%d %v %s %d", c.Revision, c.Kind, c.Name, c.Previous)
}

// entry applies an entry and returns the results as text.
func (m *model) entry(e *statepb.Entry, term uint64) (answers []*statepb.Result) {
	m.index++
	if e.Term == term {
		m.time = max(m.time, e.Time)
	}
	m.expire()
	if e.Term == term {
		for _, id := range e.Ended {
			if _, ok := m.sessions[id]; ok {
				m.end(id)
			}
		}
	}
	registered := false
	for _, b := range e.Batches {
		if b.Registration != nil {
			if r := m.register(b.Registration, &registered); r != nil {
				answers = append(answers, r)
			}
			continue
		}
		answers = append(answers, m.batch(b)...)
	}
	return answers
}

func (m *model) expire() {
	var due []string
	for key, item := range m.items {
		if item.Expires != 0 && item.Expires <= m.time {
			due = append(due, key)
		}
	}
	slices.SortFunc(due, func(a, b string) int {
		return cmp.Or(cmp.Compare(m.items[a].Expires, m.items[b].Expires), cmp.Compare(a, b))
	})
	for i, key := range due {
		if i == 0 {
			m.revision++
		}
		m.changed(statepb.Change_EXPIRE, key, m.items[key].Revision)
		delete(m.items, key)
	}
}

func (m *model) end(id uint64) {
	m.revision++
	for _, key := range slices.Sorted(maps.Keys(m.items)) {
		if m.items[key].Session == id {
			m.changed(statepb.Change_DELETE, key, m.items[key].Revision)
			delete(m.items, key)
		}
	}
	before := m.clone()
	for _, name := range slices.SortedFunc(maps.Keys(m.queues), compareQueues) {
		m.remove(name, func(s Slot) bool { return s.Session == id })
	}
	m.promote(before)
	delete(m.sessions, id)
}

// promote gives tokens to the members of groups that lead, and waited before.
func (m *model) promote(before *model) {
	for _, name := range slices.SortedFunc(maps.Keys(m.queues), compareQueues) {
		q := m.queues[name]
		for i, s := range q.slots {
			held := before.holds(isHeld(groupNamed(name.name), s.Token, 0))
			if name.kind == statepb.QueueName_GROUP && q.holds(i) && !held {
				m.revision++
				m.changed(statepb.Change_QUEUE, name.name, q.revision)
				q.slots[i].LeadToken, q.slots[i].Revision, q.revision = m.revision, m.revision, m.revision
			}
		}
	}
}

// remove removes slots from a queue, in the current revision.
func (m *model) remove(name slotKey, gone func(Slot) bool) {
	q := m.queues[name]
	left := slices.DeleteFunc(slices.Clone(q.slots), gone)
	if len(left) == len(q.slots) {
		return
	}
	m.changed(statepb.Change_QUEUE, name.name, q.revision)
	q.slots, q.revision = left, m.revision
	if len(left) == 0 {
		delete(m.queues, name)
	}
}

func (m *model) register(r *statepb.Registration, registered *bool) *statepb.Result {
	p := m.proposers[r.Member]
	switch {
	case r.Member < 1 || r.Member > 3:
		return m.result(statepb.Result_NO_MEMBER)
	case p != nil && r.Incarnation < p.incarnation:
		return &statepb.Result{Code: statepb.Result_STALE, Revision: p.incarnation}
	case p != nil && r.Incarnation == p.incarnation:
		return &statepb.Result{Revision: p.id}
	case *registered:
		return nil
	}
	*registered = true
	if p != nil {
		for _, id := range slices.Sorted(maps.Keys(m.sessions)) {
			if s := m.sessions[id]; s.Member == r.Member && s.Client == "" {
				m.end(id)
			}
		}
	}
	m.proposers[r.Member] = &modelProposer{id: m.index, incarnation: r.Incarnation, results: map[uint64]*statepb.Result{}}
	return &statepb.Result{Revision: m.index}
}

func (m *model) batch(b *statepb.Batch) (answers []*statepb.Result) {
	var p *modelProposer
	for _, registered := range m.proposers {
		if registered.id == b.Proposer {
			p = registered
			p.low = max(p.low, b.Low)
		}
	}
	for _, c := range b.Commands {
		switch {
		case p == nil:
			answers = append(answers, m.result(statepb.Result_UNKNOWN_PROPOSER))
		case c.Seq < p.low:
			answers = append(answers, m.result(statepb.Result_SPENT))
		case c.Seq >= p.low+m.limits.Window:
			answers = append(answers, m.result(statepb.Result_OVERRUN))
		default:
			if p.results[c.Seq] == nil {
				p.results[c.Seq] = m.do(c)
			}
			answers = append(answers, p.results[c.Seq])
		}
	}
	return answers
}

func (m *model) result(code statepb.Result_Code) *statepb.Result {
	return &statepb.Result{Code: code, Revision: m.revision}
}

// do applies a command to a copy, which it discards if the quota is exceeded.
func (m *model) do(c *statepb.Command) *statepb.Result {
	before := m.clone()
	result := m.attempt(c)
	if m.keySize() > before.keySize() && m.keySize() > int64(m.limits.StateBytes) {
		proposers := m.proposers
		*m = *before
		m.proposers = proposers
		return m.result(statepb.Result_QUOTA)
	}
	return result
}

func (m *model) attempt(c *statepb.Command) *statepb.Result {
	switch op := c.Op.(type) {
	case *statepb.Command_Txn:
		return m.txn(op.Txn)
	case *statepb.Command_Fire:
		previous := m.events[op.Fire.Name]
		if op.Fire.IfRevision != 0 && op.Fire.IfRevision != previous {
			return &statepb.Result{Code: statepb.Result_CONDITION_FAILED, Revision: m.revision, Actual: previous}
		}
		m.revision++
		m.events[op.Fire.Name] = m.revision
		m.changed(statepb.Change_FIRE, op.Fire.Name, previous)
	case *statepb.Command_OpenSession:
		o := op.OpenSession
		for _, s := range m.sessions {
			if o.Client != "" && s.Client == o.Client {
				return &statepb.Result{Revision: s.ID}
			}
		}
		if o.TtlMs < m.limits.MinTtlMs {
			return m.result(statepb.Result_INVALID)
		}
		m.revision++
		m.sessions[m.revision] = Session{m.revision, op.OpenSession.Member, op.OpenSession.Client, op.OpenSession.TtlMs}
	case *statepb.Command_EndSession:
		if _, ok := m.sessions[op.EndSession.Session]; !ok {
			return m.result(statepb.Result_NO_SESSION)
		}
		m.end(op.EndSession.Session)
	case *statepb.Command_SetSessionTtl:
		s, ok := m.sessions[op.SetSessionTtl.Session]
		if !ok {
			return m.result(statepb.Result_NO_SESSION)
		}
		if s.TTL = op.SetSessionTtl.TtlMs; s.Client != "" || s.TTL < m.limits.MinTtlMs {
			return m.result(statepb.Result_INVALID)
		}
		m.sessions[s.ID] = s
	case *statepb.Command_SetLimits:
		if proto.Equal(m.set, op.SetLimits.Limits) {
			return m.result(statepb.Result_OK)
		}
		m.revision++
		m.set = op.SetLimits.Limits
		m.limits, _ = withDefaults(m.set)
	case *statepb.Command_Enter:
		return m.enter(op.Enter)
	default:
		return m.atSlot(c)
	}
	return m.result(statepb.Result_OK)
}

// lastUnder returns the last change after a revision of a key with the prefix, 0 if there is none.
func (m *model) lastUnder(prefix string, after uint64) (last uint64) {
	for _, text := range m.changes {
		var revision uint64
		var kind, name string
		fmt.Sscan(text, &revision, &kind, &name)
		if revision > after && kind != "QUEUE" && kind != "FIRE" && strings.HasPrefix(name, prefix) {
			last = revision
		}
	}
	return last
}

func (m *model) holds(c *statepb.Condition) bool {
	item, ok := m.items[c.Name]
	switch c.Test {
	case statepb.Condition_PREFIX_UNCHANGED:
		return c.Revision >= m.compacted && m.lastUnder(c.Name, c.Revision) == 0
	case statepb.Condition_KEY_AT:
		return item.Revision == c.Revision
	case statepb.Condition_KEY_EXISTS:
		return ok
	case statepb.Condition_VALUE_IS:
		return ok && bytes.Equal(item.Value, c.Value)
	}
	q := m.queues[slotKey{c.Queue, c.Name, ""}]
	if q == nil {
		return false
	}
	for i, s := range q.slots {
		if s.Token == c.Token || s.FencingToken() == c.Token {
			return q.holds(i) && uint64(i) < cmp.Or(c.First, 1<<60)
		}
	}
	return false
}

func (m *model) txn(t *statepb.Txn) *statepb.Result {
	result, ops := m.result(statepb.Result_OK), t.Then
	for i, c := range t.Conditions {
		if !m.holds(c) && result.Failed == 0 {
			result.Code, ops = statepb.Result_CONDITION_FAILED, t.Otherwise
			result.Failed = uint32(i + 1)
			if c.Test == statepb.Condition_PREFIX_UNCHANGED {
				result.Actual = m.lastUnder(c.Name, max(c.Revision, m.compacted))
			} else if c.Test != statepb.Condition_SLOT_HOLDS {
				result.Actual = m.items[c.Name].Revision
			}
		}
	}
	for _, op := range ops {
		if s := op.Session; s != 0 && m.sessions[s].ID == 0 {
			return m.result(statepb.Result_NO_SESSION)
		}
	}
	before, any := maps.Clone(m.items), false
	var order []string
	touch := func(key string) {
		any = true
		if !slices.Contains(order, key) {
			order = append(order, key)
		}
	}
	for _, op := range ops {
		r := &statepb.OpResult{}
		switch item, ok := m.items[op.Key]; op.Kind {
		case statepb.Op_SET:
			set := Item{op.Key, op.Value, m.revision + 1, m.revision + 1, 0, op.Session}
			if ok {
				r.Previous, set.Created = item.Revision, item.Created
			}
			if op.TtlMs > 0 {
				set.Expires = m.time + op.TtlMs
			}
			if ok && op.KeepLifetime {
				set.Expires, set.Session = item.Expires, item.Session
			}
			m.items[op.Key] = set
			touch(op.Key)
		case statepb.Op_ADD:
			if refused := m.add(op, r); refused != nil {
				m.items = before
				return refused
			}
			touch(op.Key)
		case statepb.Op_GET:
			if ok {
				r.Found, r.Value, r.Revision, r.Created = true, item.Value, item.Revision, item.Created
			}
		case statepb.Op_DELETE:
			if ok {
				r.Previous, r.Deleted = item.Revision, 1
				delete(m.items, op.Key)
				touch(op.Key)
			}
		case statepb.Op_DELETE_PREFIX:
			for _, key := range slices.Sorted(maps.Keys(m.items)) {
				if strings.HasPrefix(key, op.Key) {
					r.Deleted++
					delete(m.items, key)
					touch(key)
				}
			}
		}
		result.Ops = append(result.Ops, r)
	}
	if any {
		m.revision++
	}
	for _, key := range order {
		old, was := before[key]
		if _, is := m.items[key]; is {
			m.changed(statepb.Change_SET, key, old.Revision)
		} else if was {
			m.changed(statepb.Change_DELETE, key, old.Revision)
		}
	}
	result.Revision = m.revision
	return result
}

func (m *model) add(op *statepb.Op, r *statepb.OpResult) (refused *statepb.Result) {
	item, exists := m.items[op.Key]
	if item.Expires != 0 {
		r.TtlMs = item.Expires - m.time
	}
	if !exists {
		item = Item{Key: op.Key, Value: []byte("0"), Created: m.revision + 1, Session: op.Session}
	}

	value, ok := new(big.Int).SetString(string(item.Value), 10)
	if !ok {
		return m.result(statepb.Result_INVALID)
	}
	sum := new(big.Int).Add(value, big.NewInt(op.Delta))
	if op.Bound != nil && sum.Cmp(big.NewInt(*op.Bound))*sum.Cmp(value) > 0 {
		refused = m.result(statepb.Result_OUT_OF_BOUNDS)
		refused.Counter = &statepb.Counter{Key: op.Key, Value: value.Int64(), TtlMs: r.TtlMs, Bound: *op.Bound}
		return refused
	}
	if !sum.IsInt64() {
		return m.result(statepb.Result_INVALID)
	}

	if permanent := item.Expires == 0 && item.Session == 0; (!exists || permanent) && op.TtlMs != 0 {
		item.Expires, r.TtlMs = m.time+op.TtlMs, op.TtlMs
	}
	r.Previous, r.Sum = item.Revision, sum.Int64()
	item.Value, item.Revision = []byte(sum.String()), m.revision+1
	m.items[op.Key] = item
	return nil
}

func (m *model) enter(e *statepb.Enter) *statepb.Result {
	name := slotKey{e.Queue.Kind, e.Queue.Name, ""}
	if m.sessions[e.Session].ID == 0 {
		return m.result(statepb.Result_NO_SESSION)
	}
	q := m.queues[name]
	if q == nil {
		q = &modelQueue{}
	}
	mismatch := func(limit uint64) *statepb.Result {
		r := m.result(statepb.Result_LIMIT_MISMATCH)
		r.Limit = limit
		return r
	}
	if len(q.slots) > 0 && (q.limit() == 0) != (e.Limit == 0) {
		return mismatch(q.limit())
	}
	notHeld := func() *statepb.Result {
		r := m.result(statepb.Result_NOT_HELD)
		r.Limit, r.Holder = q.limit(), q.slots[0].encode()
		r.Holder.Data = nil
		return r
	}
	for i, s := range q.slots {
		if s.Session == e.Session && s.Member == e.Member {
			if s.Limit != e.Limit {
				return mismatch(s.Limit)
			}
			if e.OnlyIfHeld && !q.holds(i) {
				return notHeld()
			}
			r := m.result(statepb.Result_OK)
			r.Token, r.Position, r.Limit = s.Token, uint64(i), q.limit()
			return r
		}
	}
	at := len(q.slots)
	for at > 0 && !q.holds(at-1) && q.slots[at-1].Precedence > e.Precedence {
		at--
	}
	slot := Slot{m.revision + 1, e.Session, e.Member, e.Data, m.revision + 1, m.time, e.Precedence, false, e.Limit, 0, 0}
	entered := &modelQueue{slots: slices.Insert(slices.Clone(q.slots), at, slot)}
	if e.OnlyIfHeld && !entered.holds(at) {
		return notHeld()
	}
	for i := range q.slots { // a new slot must not displace a holder
		if q.holds(i) && !entered.holds(i) {
			panic(fmt.Sprintf("slot %d does not hold any more since another entered", i))
		}
	}
	m.revision++
	m.changed(statepb.Change_QUEUE, name.name, q.revision)
	q.slots, q.revision, m.queues[name] = entered.slots, m.revision, q
	r := m.result(statepb.Result_OK)
	r.Token, r.Position, r.Limit = m.revision, uint64(at), q.limit()
	return r
}

// atSlot applies a command to an existing slot.
func (m *model) atSlot(c *statepb.Command) *statepb.Result {
	var name *statepb.QueueName
	var token uint64
	switch op := c.Op.(type) {
	case *statepb.Command_Leave:
		name, token = op.Leave.Queue, op.Leave.Token
		if token == 0 && m.sessions[op.Leave.Session].ID == 0 {
			return m.result(statepb.Result_NO_SESSION)
		}
	case *statepb.Command_UpdateSlot:
		name, token = op.UpdateSlot.Queue, op.UpdateSlot.Token
	case *statepb.Command_Revoke:
		name, token = op.Revoke.Queue, op.Revoke.Token
	}
	key := slotKey{name.Kind, name.Name, ""}
	q := m.queues[key]
	if q == nil {
		return m.result(statepb.Result_NO_SLOT)
	}
	l := c.GetLeave()
	at := slices.IndexFunc(q.slots, func(s Slot) bool {
		if l != nil && (token == 0 || l.Session != 0) && (s.Session != l.Session || s.Member != l.Member) {
			return false
		}
		return token == 0 || s.Token == token || s.LeadToken == token
	})
	if at < 0 {
		return m.result(statepb.Result_NO_SLOT)
	}
	waits := !q.holds(at)
	if c.GetRevoke() != nil && !waits && q.slots[at].Revoked {
		return m.result(statepb.Result_OK)
	}
	m.revision++
	switch {
	case l != nil || c.GetRevoke() != nil && waits:
		gone, before := q.slots[at].Token, m.clone()
		m.remove(key, func(s Slot) bool { return s.Token == gone })
		m.promote(before)
		return m.result(statepb.Result_OK)
	case c.GetRevoke() != nil:
		q.slots[at].Revoked = true
	default:
		q.slots[at].Data = c.GetUpdateSlot().Data
	}
	q.slots[at].Revision = m.revision
	m.changed(statepb.Change_QUEUE, key.name, q.revision)
	q.revision = m.revision
	return m.result(statepb.Result_OK)
}

// sameResult compares everything but the texts.
func sameResult(a, b *statepb.Result) bool {
	a, b = proto.CloneOf(a), proto.CloneOf(b)
	a.Detail, b.Detail = "", ""
	return a.String() == b.String()
}
