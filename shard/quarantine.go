package shard

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard/internal/plan"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// retryTTL is how long the key of a retry waits for a planner.
const retryTTL = time.Minute

// retryKey returns the key that asks the planner to try a shard now. The value is empty.
func (s *Set) retryKey(index int) string { return fmt.Sprintf("kith/retries/%s/%d", s.name, index) }

// Retry ends the pause of these shards in quarantine, or of all if you name none. They are tried one
// after the other, beginning within a few seconds. When one runs, all that have killed no worker are
// tried together. It returns those that are in quarantine, sorted, and ignores the others. Any node
// can call it.
//
// Retry blocks until the cluster has recorded that, or until ctx or the node ends. It does not wait
// for the trials, which [Set.Status] shows. Errors are [ErrInvalid] for an index that the set does
// not have, those of Status, and those of writing a key.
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

// setFacts collects what the rules need to judge the shards. before may be nil.
func (m *localMember) setFacts(c record.Content, before *record.Plan) *rules.SetFacts {
	f := &rules.SetFacts{Now: record.Instant(c.Time), Revision: c.Revision, Shards: make([]rules.ShardFacts, len(c.Locks)), Retries: make(map[int]uint64)}

	present, reported := make(map[uint64]bool), false
	for _, w := range m.members {
		present[w.ID] = true
		if m.wantsShards(w) {
			w.Run = w.FirstID()
			f.Workers, reported = append(f.Workers, w.Worker), reported || w.Recent != nil
		}
	}

	if before != nil {
		f.Ledger, f.Planned = before.Ledger, len(before.WorkerIDs())
		for _, w := range before.Workers {
			if w.ID != 0 && !present[w.ID] && !m.left[w.ID] {
				f.Losses = append(f.Losses, rules.Loss{PlanWorker: w, Shards: plan.ShardsLostWith(w.ID, c, before)})
			}
		}
	}

	if !reported && f.Ledger.IsEmpty() { // saves decoding all locks
		return f
	}

	running := make(map[uint64]int)
	for index, slots := range c.Locks {
		if len(slots) > 0 {
			f.Shards[index] = m.factsOf(slots[0])
			if f.Shards[index].Loaded {
				running[record.WorkerOf(slots[0])]++
			}
		}
	}
	for _, w := range m.members {
		if m.wantsShards(w) && m.standingOf(w) == record.Good && (w.Max == 0 || running[w.ID] < w.Max) {
			f.Vacant = append(f.Vacant, w.FirstID())
		}
	}

	m.replica.View(func(machine *state.Machine) {
		for _, t := range f.Ledger.Troubles {
			item, _ := machine.Get(m.set.retryKey(t.Index))
			f.Retries[t.Index] = item.Revision
		}
	})
	return f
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
