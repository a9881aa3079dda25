package migrate

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// txn applies a transaction atomically. It returns the size of the values that it has read.
func (m *machine) txn(t *statepb.Txn, maxRead int) (read int) {
	if !m.validTxn(t) {
		return 0
	}

	ops := t.Then
	if slices.ContainsFunc(t.Conditions, func(c *statepb.Condition) bool { return !m.holds(c) }) {
		ops = t.Otherwise
	}
	if slices.ContainsFunc(ops, func(op *statepb.Op) bool { return op.Session != 0 && m.sessions[op.Session] == nil }) {
		return 0
	}

	run := txnRun{machine: m}
	size, changed := m.size, m.changed
	for _, op := range ops {
		run.apply(op)
	}

	if run.read > maxRead || m.size > max(size, int64(m.limits.StateBytes)) {
		for _, r := range slices.Backward(run.replaced) {
			m.replaceItem(r.after, r.before)
		}
		m.changed = changed
		return 0
	}

	if len(run.replaced) > 0 {
		m.revision++
	}
	return run.read
}

// validTxn checks both branches of a transaction.
func (m *machine) validTxn(t *statepb.Txn) bool {
	if uint64(max(len(t.Conditions), len(t.Then), len(t.Otherwise))) > m.limits.TxnOps {
		return false
	}
	if slices.ContainsFunc(t.Conditions, func(c *statepb.Condition) bool { return !m.validName(c.Name) }) {
		return false
	}

	return !slices.ContainsFunc(slices.Concat(t.Then, t.Otherwise), func(op *statepb.Op) bool {
		if op.Kind == statepb.Op_DELETE_PREFIX {
			return !m.validText(op.Key)
		}
		return !m.validName(op.Key) || !m.validData(op.Value) || op.TtlMs > math.MaxUint64-m.time
	})
}

func (m *machine) holds(c *statepb.Condition) bool {
	if c.Test == statepb.Condition_SLOT_HOLDS {
		q, i := m.findSlot(queueName{c.Queue, c.Name}, c.Token)
		if i >= 0 && c.First != 0 {
			return uint64(i) < c.First // even if the slot waits
		}
		return i >= 0 && i < q.holding()
	}

	item, exists := m.items.Get(c.Name)
	switch c.Test {
	case statepb.Condition_KEY_EXISTS:
		return exists
	case statepb.Condition_VALUE_IS:
		return exists && bytes.Equal(item.Value, c.Value)
	}
	return item.GetRevision() == c.Revision
}

// txnRun is a transaction that is being applied.
type txnRun struct {
	*machine
	replaced []replacement
	read     int
}

// replacement is one change of a key; nil means absent.
type replacement struct{ before, after *statepb.Item }

func (t *txnRun) apply(op *statepb.Op) {
	if op.Kind == statepb.Op_DELETE_PREFIX {
		t.deletePrefix(op.Key)
		return
	}

	before, exists := t.items.Get(op.Key)
	switch {
	case op.Kind == statepb.Op_GET:
		t.read += len(before.GetValue())
		return
	case op.Kind == statepb.Op_SET:
		t.replace(before, t.newItem(op, before))
	case exists:
		t.replace(before, nil)
	}
	t.changed.keys = append(t.changed.keys, op.Key)
}

func (t *txnRun) newItem(op *statepb.Op, before *statepb.Item) *statepb.Item {
	item := &statepb.Item{
		Key:      op.Key,
		Value:    op.Value,
		Revision: t.revision + 1,
		Created:  t.revision + 1,
		Session:  op.Session,
	}
	if before != nil {
		item.Created = before.Created
	}
	if op.TtlMs != 0 {
		item.Expires = t.time + op.TtlMs
	}
	return item
}

func (t *txnRun) deletePrefix(prefix string) {
	var deleted []*statepb.Item
	t.items.Ascend(prefix, func(key string, item *statepb.Item) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		deleted = append(deleted, item)
		return true
	})

	for _, item := range deleted {
		t.replace(item, nil)
	}
	t.changed.prefixes = append(t.changed.prefixes, prefix)
}

func (t *txnRun) replace(before, after *statepb.Item) {
	t.replaceItem(before, after)
	t.replaced = append(t.replaced, replacement{before, after})
}

// replaceItem replaces a key in the state and its indexes; nil means absent.
func (m *machine) replaceItem(before, after *statepb.Item) {
	if before != nil {
		m.items.Delete(before.Key)
		m.expiring.Delete(before)
		m.size -= itemSize(before)
		if s := m.sessions[before.Session]; s != nil {
			delete(s.keys, before.Key)
		}
	}

	if after != nil {
		m.items.Set(after.Key, after)
		if after.Expires != 0 {
			m.expiring.Set(after)
		}
		m.size += itemSize(after)
		if s := m.sessions[after.Session]; s != nil {
			s.keys[after.Key] = true
		}
	}
}

func itemSize(item *statepb.Item) int64 { return int64(len(item.Key)+len(item.Value)) + overhead }

// expireKeys deletes expired keys in one revision. If there are many, the next entry continues.
func (m *machine) expireKeys() {
	for i := range maxExpiredPerEntry {
		item, ok := m.expiring.Min()
		if !ok || item.Expires > m.time {
			return
		}

		if i == 0 {
			m.revision++
		}
		m.replaceItem(item, nil)
		m.changed.keys = append(m.changed.keys, item.Key)
	}
}

func (m *machine) fire(f *statepb.Fire) {
	previous, exists := m.events.Get(f.Name)
	if !m.validName(f.Name) || f.IfRevision != 0 && f.IfRevision != previous {
		return
	}
	if exists {
		m.deleteEvent(f.Name)
	} else if !m.fits(eventSize(f.Name)) {
		return
	}

	m.revision++
	m.addEvent(f.Name, m.revision)
	m.changed.events = append(m.changed.events, f.Name)

	for uint64(m.events.Len()) > m.limits.Events {
		_, oldest, _ := m.eventsByRevision.Min()
		m.deleteEvent(oldest)
		m.changed.events = append(m.changed.events, oldest)
	}
}

func (m *machine) addEvent(name string, revision uint64) {
	m.events.Set(name, revision)
	m.eventsByRevision.Set(revision, name)
	m.size += eventSize(name)
}

func (m *machine) deleteEvent(name string) {
	revision, _ := m.events.Delete(name)
	m.eventsByRevision.Delete(revision)
	m.size -= eventSize(name)
}

func eventSize(name string) int64 { return int64(len(name)) + eventOverhead }
