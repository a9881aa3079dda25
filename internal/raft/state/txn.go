package state

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// txn applies a transaction as one change, or refuses it whole. Its gets may return up to maxRead bytes.
func (m *Machine) txn(t *statepb.Txn, maxRead int, room *opResults) Result {
	if refused := m.checkTxn(t); refused != nil {
		return ResultOf(refused)
	}
	result, ops := Result{}, t.Then
	for i, c := range t.Conditions {
		if holds, actual := m.evaluate(c); !holds {
			result.code, ops = statepb.Result_CONDITION_FAILED, t.Otherwise
			result.failed, result.actual = uint32(i+1), actual
			break
		}
	}
	for _, op := range ops {
		if _, ok := m.sessions.Get(op.Session); !ok && op.Session != 0 {
			return ResultOf(m.noSession(op.Session))
		}
	}
	run, before := txnRun{Machine: m, changes: m.oneChange[:0]}, m.keyBytes
	defer clear(m.oneChange[:])
	if len(ops) > 1 {
		run.index = make(map[string]int)
		for _, op := range ops {
			if op.Kind == statepb.Op_SET {
				run.index[op.Key] = notChanged
			}
		}
	}
	result.ops = room.take(len(ops))
	for i, op := range ops {
		run.apply(op, &result.ops[i])
	}

	var refused *statepb.Result
	switch growth := m.keyBytes - before; {
	case run.read > maxRead:
		refused = m.refuse(statepb.Result_TOO_LARGE, "it would return values of %d bytes, and may return %d", run.read, maxRead)
	case growth > 0 && !m.keysFit(ops):
		refused = m.refuse(statepb.Result_QUOTA, "keys use %d bytes; %d more would exceed state_bytes, %d",
			before, growth, m.limits.StateBytes)
	}
	if refused != nil {
		run.rollBack()
		clear(result.ops) // or the batch's other results would keep these values in memory
		return ResultOf(refused)
	}

	run.commit()
	result.revision = m.revision
	return result
}

// checkTxn refuses a transaction that is invalid, whichever branch it takes.
func (m *Machine) checkTxn(t *statepb.Txn) *statepb.Result {
	if n := max(len(t.Conditions), len(t.Then), len(t.Otherwise)); uint64(n) > m.limits.TxnOps {
		return m.refuse(statepb.Result_TOO_LARGE, "%d conditions or operations, the limit txn_ops is %d", n, m.limits.TxnOps)
	}
	for _, c := range t.Conditions {
		if refused := m.checkCondition(c); refused != nil {
			return refused
		}
	}
	for _, ops := range [2][]*statepb.Op{t.Then, t.Otherwise} {
		for _, op := range ops {
			if refused := m.checkOp(op); refused != nil {
				return refused
			}
		}
	}
	return nil
}

func (m *Machine) checkCondition(c *statepb.Condition) *statepb.Result {
	switch {
	case c.Test != statepb.Condition_PREFIX_UNCHANGED:
		return m.checkName("name in a condition", c.Name)
	case m.cluster.Feature < PrefixFeature:
		return m.refuse(statepb.Result_INVALID, "conditions on prefixes need feature level %d, and the cluster has level %d",
			PrefixFeature, m.cluster.Feature)
	case c.Revision > m.revision:
		return m.refuse(statepb.Result_INVALID, "a condition since revision %d: the cluster has only reached revision %d",
			c.Revision, m.revision)
	}
	return m.checkText("prefix in a condition", c.Name)
}

func (m *Machine) checkOp(op *statepb.Op) *statepb.Result {
	if op.Kind == statepb.Op_DELETE_PREFIX {
		return m.checkText("prefix", op.Key)
	}
	if refused := m.checkName("key", op.Key); refused != nil {
		return refused
	}
	if op.TtlMs > math.MaxUint64-m.time {
		return m.refuse(statepb.Result_INVALID, "ttl_ms: %d is out of range", op.TtlMs)
	}
	return m.checkData("value", op.Value)
}

// evaluate reports whether a condition holds, and the revision of its key or of the last change
// under its prefix, 0 if there is none.
func (m *Machine) evaluate(c *statepb.Condition) (holds bool, actual uint64) {
	switch c.Test {
	case statepb.Condition_SLOT_HOLDS:
		q, _ := m.Queue(c.Queue, c.Name)
		i, ok := q.Find(c.Token)
		return ok && i < q.Holding() && (c.First == 0 || uint64(i) < c.First), 0
	case statepb.Condition_PREFIX_UNCHANGED:
		last := m.history.lastKeyChange(c.Name, c.Revision)
		return last == 0 && c.Revision >= m.history.compacted, last
	}

	item, exists := m.Get(c.Name)
	switch c.Test {
	case statepb.Condition_KEY_EXISTS:
		return exists, item.Revision
	case statepb.Condition_VALUE_IS:
		return exists && bytes.Equal(item.Value, c.Value), item.Revision
	}
	return item.Revision == c.Revision, item.Revision
}

// txnRun is a transaction that is being applied. Its operations take effect at once, so that
// each sees the ones before it.
type txnRun struct {
	*Machine
	changes []keyChange // in order of the keys' first change
	read    int         // bytes of values that the gets return

	// index has the positions in changes of the keys that the transaction sets. No other key can
	// change twice. It is nil for one operation.
	index map[string]int
}

// notChanged is the position of a key that the transaction has not changed yet.
const notChanged = -1

// keyChange has a key's item before the transaction and now. Either may be absent.
type keyChange struct {
	before Item
	now    *Item
}

// apply runs an operation, and fills in its result.
func (t *txnRun) apply(op *statepb.Op, result *opResult) {
	switch op.Kind {
	case statepb.Op_SET:
		result.previous = t.set(op)
	case statepb.Op_DELETE:
		if old, ok := t.items.Delete(op.Key); ok {
			t.replaced(old.item(op.Key), nil)
			result.previous, result.deleted = old.revision, 1
		}
	case statepb.Op_DELETE_PREFIX:
		result.deleted = t.deletePrefix(op.Key)
	case statepb.Op_GET:
		if item, ok := t.Get(op.Key); ok {
			t.read += len(item.Value)
			result.value, result.revision, result.created = item.Value, item.Revision, item.Created
		}
	}
}

// set returns the key's former revision, 0 if it had none.
func (t *txnRun) set(op *statepb.Op) (previous uint64) {
	revision := t.revision + 1
	now := &Item{Key: op.Key, Value: op.Value, Revision: revision, Created: revision, Session: op.Session}
	if op.TtlMs != 0 {
		now.Expires = t.time + op.TtlMs
	}

	stored := t.items.Put(op.Key)
	old := stored.item(op.Key)
	if old.exists() {
		now.Created = old.Created
	}
	*stored = now.version()
	t.replaced(old, now)
	return old.Revision
}

func (t *txnRun) deletePrefix(prefix string) uint64 {
	count := 0
	t.ascendPrefix(prefix, func(string, *version) { count++ })

	// Growing the slice by appending would allocate five times its size.
	t.changes = slices.Grow(t.changes, count+len(t.index))

	// Without the clone, the history would keep all names of the key's page.
	t.ascendPrefix(prefix, func(key string, v *version) { t.replaced(v.item(strings.Clone(key)), nil) })
	t.items.DeleteRun(prefix, count)
	return uint64(count)
}

// ascendPrefix calls fn for the keys that begin with prefix, in order. fn must not change the tree.
func (t *txnRun) ascendPrefix(prefix string, fn func(string, *version)) {
	t.items.Ascend(prefix, func(key string, v *version) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		fn(key, v)
		return true
	})
}

// replaced records that now replaces old in the tree. old has the key, even if it is absent.
func (t *txnRun) replaced(old Item, now *Item) {
	t.indexItem(&old, now)
	if t.index != nil {
		if i, ok := t.index[old.Key]; i == notChanged {
			t.index[old.Key] = len(t.changes)
		} else if ok {
			t.changes[i].now = now
			return
		}
	}
	t.changes = append(t.changes, keyChange{old, now})
}

func (t *txnRun) rollBack() {
	for _, c := range t.changes {
		if c.before.exists() || c.now.exists() {
			t.replaceItem(c.now, &c.before)
		}
	}
}

// commit records the changes. A transaction that created a key and deleted it again takes a
// revision too: its gets may have returned it.
func (t *txnRun) commit() {
	if len(t.changes) == 0 {
		return
	}
	revision, first := t.nextRevision(), t.history.reserve(len(t.changes))
	for _, c := range t.changes {
		switch {
		case c.now.exists():
			t.history.add(Change{Revision: revision, Kind: statepb.Change_SET, Name: c.now.Key, Previous: c.before.Revision, Item: c.now})
		case c.before.exists():
			t.history.add(c.before.deleted(statepb.Change_DELETE, revision))
		}
	}
	t.report(first)
}
