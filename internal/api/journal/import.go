package journal

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
)

// ErrOutdated is the error for importing a file that was not exported from the journal's current
// version.
var ErrOutdated = errors.New("the journal has changed since the export")

// Import replaces the journal of a shard by a file. fence is the shard's lock. It fails if
// PlanImport does. If it is interrupted, a sound journal stays as it was, and a damaged journal
// stays unreadable.
func Import(ctx context.Context, store Store, fence kv.Holder, f File, force bool) error {
	plan, err := PlanImport(ctx, store, f, force)
	if err != nil {
		return err
	}
	return commitAll(ctx, store, fence, plan.Txns...)
}

// ImportPlan has the transactions of an Import, in order.
type ImportPlan struct {
	Txns   [][]Op
	stored []kv.Entry
}

// PlanImport returns what an Import of f would write. It fails if the set has a different shard
// count. It fails with kv.ErrTooLarge if an event does not fit into a value. Unless force is set,
// it fails with ErrOutdated if the journal has changed since the export.
func PlanImport(ctx context.Context, store Store, f File, force bool) (ImportPlan, error) {
	if err := checkCount(ctx, store, f.Set, f.Count); err != nil {
		return ImportPlan{}, fmt.Errorf("the file is for %d shards: %w", f.Count, err)
	}

	k := keysOf(f.Set, f.Count, f.Index)
	entries, err := store.List(ctx, string(k), 0)
	if err != nil {
		return ImportPlan{}, err
	}
	if len(entries) > 0 && k.version(entries) != f.Version && !force {
		return ImportPlan{}, ErrOutdated
	}

	limits, err := store.Limits(ctx)
	if err != nil {
		return ImportPlan{}, err
	}
	snapshot, records, err := f.encode(limits.chunk())
	if err != nil {
		return ImportPlan{}, err
	}
	for i, record := range records {
		if len(record) > limits.ValueBytes { // such a record has only one event
			const text = "%w: event %d has %d bytes, the limit value_bytes is %d"
			return ImportPlan{}, refused(fmt.Errorf(text, kv.ErrTooLarge, len(eventsOf(records[:i]))+1, len(record), limits.ValueBytes))
		}
	}

	c, damage := k.parse(entries)
	txns := k.planGeneration(c.head.generation, snapshot, records, limits)
	if damage != nil {
		txns[0][0] = Op{Kind: OpDeletePrefix, Key: string(k)} // delete the whole journal, not only the next generation
	}
	txns[len(txns)-1] = append(txns[len(txns)-1], k.setHead(headOf(c.head.generation+1, snapshot)))
	return ImportPlan{Txns: txns, stored: entries}, nil
}

// Growth returns how many bytes of the quota must be free for all transactions to succeed.
func (p ImportPlan) Growth() (peak int64) {
	sizes := make(map[string]int64)
	for _, e := range p.stored {
		sizes[e.Key] = quotaOf(e.Key, e.Value)
	}

	var growth int64
	for _, ops := range p.Txns {
		for _, op := range ops {
			if op.Kind == OpSet {
				size := quotaOf(op.Key, op.Value)
				growth, sizes[op.Key] = growth+size-sizes[op.Key], size
				continue
			}
			for key, size := range sizes {
				if strings.HasPrefix(key, op.Key) {
					growth -= size
					delete(sizes, key)
				}
			}
		}
		peak = max(peak, growth)
	}
	return peak
}

// BorrowedBytes returns how much of the quota the former copies of all sets give up if a write
// needs it. It reads them all.
func BorrowedBytes(ctx context.Context, store Store) (total int64, _ error) {
	entries, err := store.List(ctx, state.FormerPrefix, 0)
	if err != nil {
		return 0, err
	}

	sizes, pinned := make(map[string]int64), make(map[string]bool)
	for _, e := range entries {
		if set, rest, ok := strings.Cut(strings.TrimPrefix(e.Key, state.FormerPrefix), "/"); ok {
			sizes[set] += quotaOf(e.Key, e.Value)
			pinned[set] = pinned[set] || rest == state.FormerPin
		}
	}

	for set, size := range sizes {
		if !pinned[set] {
			total += size
		}
	}
	return total, nil
}

// quotaOf returns the bytes that a key takes of the quota.
func quotaOf(key string, value []byte) int64 {
	const keyOverhead = 160 // see kithtype.Limits.StateBytes
	return int64(len(key) + len(value) + keyOverhead)
}
