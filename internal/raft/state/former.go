package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// FormerPrefix begins the keys of the journals that a reshard has replaced. The copy of each set
// has its own prefix below FormerPrefix, up to the next slash. These copies give way to other data:
// if the quota refuses a write, the node deletes some copies and retries. That needs only ordinary
// commands, and so no feature level.
const FormerPrefix = "kith/former-journals/"

// FormerPin, appended to the prefix of a copy, is a key that protects the copy from deletion. It
// exists while a restore is unfinished, and the set has no other journals.
const FormerPin = "restoring"

// HasKeys reports whether any key begins with prefix.
func (m *Machine) HasKeys(prefix string) bool {
	_, ok := m.firstKey(prefix, "")
	return ok
}

func (m *Machine) firstKey(prefix, after string) (string, bool) {
	for item := range m.Range(prefix, after) {
		return item.Key, true
	}
	return "", false
}

// FormerCopies returns the prefixes of the copies under FormerPrefix, in order.
func (m *Machine) FormerCopies() iter.Seq[string] {
	return func(yield func(string) bool) {
		for key, ok := m.firstKey(FormerPrefix, ""); ok; key, ok = m.firstKey(FormerPrefix, key) {
			if set, _, found := strings.Cut(key[len(FormerPrefix):], "/"); found {
				prefix := FormerPrefix + set + "/"
				if !yield(prefix) {
					return
				}
				key = prefix + "\xff" // keys are UTF-8
			}
		}
	}
}

// Displaces reports whether keys under FormerPrefix may be deleted to make room for a command. That
// is not allowed for a transaction that names one of these keys.
func Displaces(cmd *statepb.Command) bool {
	isFormer := func(op *statepb.Op) bool { return strings.HasPrefix(op.Key, FormerPrefix) }
	return cmd.GetTxn() != nil && !slices.ContainsFunc(cmd.GetTxn().Then, isFormer)
}

// RoomFor returns commands that delete just enough former copies for t to fit into the quota. If t
// would not fit even then, it returns no commands, and fits is false.
func (m *Machine) RoomFor(t *statepb.Txn) (deletions []*statepb.Command, fits bool) {
	sizes := make(map[string]int64)
	for prefix := range m.FormerCopies() {
		if _, pinned := m.Get(prefix + FormerPin); !pinned {
			for item := range m.Range(prefix, "") {
				sizes[prefix] += item.size()
			}
		}
	}
	largestFirst := func(a, b string) int { return cmp.Or(cmp.Compare(sizes[b], sizes[a]), cmp.Compare(a, b)) }

	missing := m.missingBytes(t)
	for _, prefix := range slices.SortedFunc(maps.Keys(sizes), largestFirst) {
		if missing > 0 {
			deletions, missing = append(deletions, deleteUnlessPinned(prefix)), missing-sizes[prefix]
		}
	}
	if missing > 0 {
		return nil, false
	}
	return deletions, true
}

func deleteUnlessPinned(prefix string) *statepb.Command {
	return &statepb.Command{Op: &statepb.Command_Txn{Txn: &statepb.Txn{
		Conditions: []*statepb.Condition{{Test: statepb.Condition_KEY_AT, Name: prefix + FormerPin}},
		Then:       []*statepb.Op{{Kind: statepb.Op_DELETE_PREFIX, Key: prefix}},
	}}}
}

// missingBytes returns how much room the quota lacks for t. The result is not positive if t fits.
func (m *Machine) missingBytes(t *statepb.Txn) int64 {
	ops := t.Then
	for _, c := range t.Conditions {
		if holds, _ := m.evaluate(c); !holds {
			ops = t.Otherwise
		}
	}

	growth := m.growthOf(ops)
	if growth <= 0 {
		return 0
	}
	missing := m.keyBytes + growth - int64(m.limits.StateBytes)
	if m.hasReserves() {
		missing -= reserveOf(ops)
	}
	return missing
}

// growthOf returns the bytes that ops would add to the keys. It changes nothing.
func (m *Machine) growthOf(ops []*statepb.Op) (growth int64) {
	changed := make(map[string]Item) // the zero Item means deleted
	for _, op := range ops {
		switch op.Kind {
		case statepb.Op_SET:
			changed[op.Key] = Item{Key: op.Key, Value: op.Value, Revision: m.revision + 1}
		case statepb.Op_ADD:
			old, ok := changed[op.Key]
			if !ok {
				old, _ = m.Get(op.Key)
			}
			value, _ := counterValue(&old)
			changed[op.Key] = Item{Key: op.Key, Value: strconv.AppendInt(nil, value+op.Delta, 10), Revision: m.revision + 1}
		case statepb.Op_DELETE:
			changed[op.Key] = Item{}
		case statepb.Op_DELETE_PREFIX:
			maps.DeleteFunc(changed, func(key string, _ Item) bool { return strings.HasPrefix(key, op.Key) })
			for item := range m.Range(op.Key, "") {
				changed[item.Key] = Item{}
			}
		}
	}

	for key, now := range changed {
		if now.exists() {
			growth += now.size()
		}
		if old, ok := m.Get(key); ok {
			growth -= old.size()
		}
	}
	return growth
}
