package shard

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard/internal/record"
)

// retryTTL is how long a retry key lasts, so that a planner can see it.
const retryTTL = time.Minute

// retryKey returns the key that asks the planner to try a shard now. The value is empty.
func (s *Set) retryKey(index int) string { return fmt.Sprintf("kith/retries/%s/%d", s.name, index) }

// Retry ends the pause of the given quarantined shards, or of all quarantined shards if you name
// none. The shards are tried one after the other, beginning within a few seconds. Once one shard
// runs, all shards that have killed no worker are tried together. Retry returns the shards that are
// in quarantine, sorted, and ignores the others. Any node can call it.
//
// Retry blocks until the cluster has recorded the request, or until ctx or the node ends. It does
// not wait for the trials, which [Set.Status] shows. Errors are [ErrInvalid] for an index that the
// set does not have, and the errors of Status and of writing a key.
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

// pause is the pause of a shard in quarantine, by this node's clock. The agreed time does not
// advance during an outage in which the voters restart (S17), so using it would lengthen the pause
// by the outage.
type pause struct {
	revision uint64 // the revision at which the pause began
	end      time.Time
}

// notePauses replaces w.pauses by the pauses in a plan. A pause that is known already keeps its end.
func (w *worker) notePauses(p *record.Plan) {
	known := w.pauses
	w.pauses = make(map[int]pause)
	for _, t := range p.Ledger.Troubles {
		switch q := t.Quarantine; {
		case !t.IsQuarantined():
		case known[t.Index].revision == q.Revision:
			w.pauses[t.Index] = known[t.Index]
		default:
			left := q.Due.Since(record.Instant(w.set.manager.agreedTime()))
			w.pauses[t.Index] = pause{revision: q.Revision, end: time.Now().Add(left)}
		}
	}
}

// readRetries returns, for each shard in the ledger of p, the revision of the last call of Retry. p
// may be nil. If a shard's pause is over by this node's clock, readRetries acts as if Retry had been
// called just after the pause began.
func (w *worker) readRetries(p *record.Plan) map[int]uint64 {
	if p == nil || p.Ledger.Troubles == nil {
		return nil
	}

	retries := make(map[int]uint64)
	w.replica.View(func(machine *state.Machine) {
		for _, t := range p.Ledger.Troubles {
			item, _ := machine.Get(w.set.retryKey(t.Index))
			retries[t.Index] = item.Revision
			if own, ok := w.pauses[t.Index]; ok && passed(own.end) {
				retries[t.Index] = max(item.Revision, own.revision+1)
			}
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
