package shard

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard/internal/record"
)

// retryTTL is how long the key of a retry waits for a planner.
const retryTTL = time.Minute

// retryKey returns the key that asks the planner to try a shard now. The value is empty.
func (s *Set) retryKey(index int) string { return fmt.Sprintf("kith/retries/%s/%d", s.name, index) }

// Retry ends the pause of these shards in quarantine, or of all if you name none. They are tried one
// after the other, beginning within a few seconds. When one runs, all that have killed no worker are
// tried together. Retry returns the shards that are in quarantine, sorted, and ignores the others.
// Any node can call it.
//
// Retry blocks until the cluster has recorded that, or until ctx or the node ends. It does not wait
// for the trials, which [Set.Status] shows. Errors are [ErrInvalid] for an index that the set does
// not have, and the errors of Status and of writing a key.
func (s *Set) Retry(ctx context.Context, indexes ...int) (retried []int, err error) {
	const op = "retry shards"
	if s.invalid != nil {
		return nil, notDone(op, s.name, s.invalid)
	}
	for _, index := range indexes {
		if index < 0 || index >= s.count {
			return nil, notDone(op, s.name, fmt.Errorf("%w: there is no shard %d; want 0 to %d", ErrInvalid, index, s.count-1))
		}
	}

	if err := s.manager.replica.Barrier(ctx); err != nil {
		return nil, notDone(op, s.name, err)
	}
	status, err := s.Status()
	if err != nil {
		return nil, notDone(op, s.name, err)
	}

	txn := kv.Txn()
	for index, info := range status.Shards {
		if info.Quarantine != "" && (len(indexes) == 0 || slices.Contains(indexes, index)) {
			txn.Then(kv.OpSet(s.retryKey(index), nil, kv.TTL(retryTTL)))
			retried = append(retried, index)
		}
	}

	if retried != nil {
		if _, err := kv.NewStore(s.manager.replica).Commit(ctx, txn); err != nil {
			return nil, outcome.With(op, s.name, err, outcome.Unknown)
		}
	}
	return retried, nil
}

// readRetries returns the revisions of the calls of Retry for the shards in a plan's ledger, by index. p may
// be nil.
func (w *worker) readRetries(p *record.Plan) map[int]uint64 {
	if p == nil || p.Ledger.Troubles == nil {
		return nil
	}

	retries := make(map[int]uint64)
	w.replica.View(func(machine *state.Machine) {
		for _, t := range p.Ledger.Troubles {
			item, _ := machine.Get(w.set.retryKey(t.Index))
			retries[t.Index] = item.Revision
		}
	})
	return retries
}

// addLedger adds the suspects and the shards in quarantine.
func (s *Status) addLedger(p *record.Plan, now record.Instant) {
	for index := range p.Apart.All() {
		s.Shards[index].Suspect = !p.Ledger.IsQuarantined(index)
	}

	for _, t := range p.Ledger.Troubles {
		if info := &s.Shards[t.Index]; t.IsQuarantined() {
			info.Quarantine, info.NextTrial = t.Quarantine.Cause, t.Quarantine.Due.Since(now)
			info.Failed = max(info.Failed, len(t.Runs), 1)
			info.Moving = info.Moving && info.Planned != ""
		}
	}
}
