package client

import (
	"context"
	"log/slog"
	"time"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/kv"
)

// journalTimeout bounds one request of a journal, so that an agent that hangs does not stop it.
const journalTimeout = 15 * time.Second

// JournalHost implements shard.Owned. Applications call shard.OpenJournal. The journal logs its
// failures to slog.Default.
func (s *Shard) JournalHost() journal.Host {
	if s == nil || s.client == nil {
		return journal.Host{}
	}

	c := *s.client
	c.stale = false // the agent that answers may not have seen the shard pass on
	return journal.Host{
		Set:     s.set,
		Count:   s.count,
		Index:   s.index,
		Fence:   s,
		Store:   journalStore{&c},
		Log:     slog.Default(),
		Context: s.ctx,
		GiveUp:  s.cancel,
		Guard:   &s.journal,
	}
}

// journalStore is the journal.Store of a client.
type journalStore struct{ c *Client }

// List reads page by page. While the shard is held, its journal does not change in between.
func (s journalStore) List(ctx context.Context, prefix string, limit int) (entries []kv.Entry, _ error) {
	for after := ""; ; {
		page, err := s.c.List(ctx, prefix, after, limit)
		if err != nil {
			return nil, err
		}

		entries, after = append(entries, page.Entries...), page.Next
		if after == "" || limit > 0 {
			return entries, nil
		}
	}
}

func (s journalStore) Commit(ctx context.Context, t journal.Txn) (kv.TxnResult, error) {
	var txn Txn
	if t.Fence != nil {
		txn.If = append(txn.If, IfHeld(t.Fence))
	}
	if t.Key != "" {
		txn.If = append(txn.If, TxnCondition{Key: t.Key, Revision: &t.Revision})
	}

	for _, op := range t.Ops {
		switch op.Kind {
		case journal.OpSet:
			txn.Then = append(txn.Then, TxnOp{Put: &op.Key, Value: (*Value)(&op.Value)})
		case journal.OpDeletePrefix:
			txn.Then = append(txn.Then, TxnOp{DeletePrefix: &op.Key})
		case journal.OpGet:
			txn.Then = append(txn.Then, TxnOp{Get: &op.Key})
		}
	}

	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	reply, err := s.c.Commit(ctx, txn)

	result := kv.TxnResult{Succeeded: reply.Succeeded, Revision: reply.Revision}
	for _, r := range reply.Results {
		op := kv.OpResult{Found: r.Found, Revision: r.Revision}
		if r.Value != nil {
			op.Value = *r.Value
		}
		result.Results = append(result.Results, op)
	}
	return result, err
}

func (s journalStore) Limits(ctx context.Context) (journal.Limits, error) {
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()

	limits, err := s.c.Limits(ctx)
	return journal.Limits{ValueBytes: int(limits.ValueBytes), TxnOps: int(limits.TxnOps)}, err
}
