package shard

import (
	"context"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
)

// JournalHost implements [Owned]. Applications call [OpenJournal].
func (s *Shard) JournalHost() journal.Host {
	if s == nil || s.set == nil {
		return journal.Host{}
	}

	r := s.set.queues.Replica()
	return journal.Host{
		Set:     s.set.name,
		Count:   s.set.count,
		Index:   s.index,
		Fence:   s,
		Store:   journalStore{replica: r, keys: kv.NewStore(replica.SharedValues{Replica: r}).Stale()},
		Log:     s.set.manager.log,
		Context: s.ctx,
		GiveUp:  s.cancel,
		Guard:   &s.journal,
	}
}

// journalStore is the journal.Store of a node. It reads the node's own copy, in which the worker has
// seen that it holds the lock.
type journalStore struct {
	replica replica.Replica
	keys    *kv.Store
}

func (s journalStore) List(ctx context.Context, prefix string, limit int) (entries []kv.Entry, _ error) {
	for entry, err := range s.keys.All(ctx, prefix) {
		if err != nil {
			return nil, err
		}
		if entries = append(entries, entry); len(entries) == limit {
			break
		}
	}
	return entries, nil
}

func (s journalStore) Commit(ctx context.Context, t journal.Txn) (kv.TxnResult, error) {
	txn := kv.Txn()
	if t.Fence != nil {
		txn.If(kv.IfHeld(t.Fence))
	}
	if t.Key != "" {
		txn.If(kv.IfRevision(t.Revision).Of(t.Key))
	}

	for _, op := range t.Ops {
		switch op.Kind {
		case journal.OpSet:
			txn.Then(kv.OpSet(op.Key, op.Value))
		case journal.OpDeletePrefix:
			txn.Then(kv.OpDeletePrefix(op.Key))
		case journal.OpGet:
			txn.Then(kv.OpGet(op.Key))
		}
	}
	return s.keys.Commit(ctx, txn)
}

func (s journalStore) Limits(context.Context) (limits journal.Limits, _ error) {
	err := s.replica.View(func(m *state.Machine) {
		limits = journal.Limits{ValueBytes: int(m.Limits().GetValueBytes()), TxnOps: int(m.Limits().GetTxnOps())}
	})
	return limits, outcome.With("get limits", "", err, outcome.NotDone)
}
