package shard

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/fair"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/transport"
)

// JournalHost implements [Owned]. Applications call [OpenJournal].
func (s *Shard) JournalHost() journal.Host {
	if s == nil || s.set == nil {
		return journal.Host{}
	}

	server, store := s.set.localServer(), s.set.journalStore()
	if !s.set.client { // a client's writes end with the client, so they cannot share a batch
		store.batcher = &server.batcher
	}

	return journal.Host{
		Set:       s.set.name,
		Count:     s.set.count,
		Index:     s.index,
		Fence:     s,
		Store:     store,
		Untouched: store.Untouched,
		Log:       s.set.manager.log,
		Late:      s.set.manager.late,
		Context:   s.ctx,
		GiveUp:    s.cancel,
		Guard:     &s.journal,
		Hangs:     &server.hangs,
		Reporter:  &server.reporter,
		Serve: func(requests journal.Handler, others transport.Handler) error {
			s.journal.SetHandler(requests)
			s.Handle(others)
			return nil
		},
	}
}

// JournalAdmin implements [Journals]. Applications call [Reshard].
func (s *Set) JournalAdmin() journal.Admin {
	return journal.Admin{
		Set:         s.name,
		Count:       s.count,
		Store:       s.journalStore(),
		Log:         s.manager.log,
		Lock:        s.lockJournals,
		StopWorkers: s.stopWorkers,
	}
}

func (s *Set) lockJournals(ctx context.Context, name string) (release func(), _ error) {
	slot, err := s.queues.Enter(ctx, "lock", queue.Request{Kind: statepb.QueueName_LOCK, Queue: name, Limit: 1})
	if err != nil {
		return nil, err
	}
	if err := slot.Await(ctx, 1); err != nil {
		slot.Abandon()
		return nil, err
	}
	return func() { _ = slot.Leave(ctx) }, nil // continues in the background if it fails
}

func (s *Set) stopWorkers(ctx context.Context) (fence kv.Holder, release func(), _ error) {
	if err := s.checkStopped(ctx); err != nil {
		return nil, nil, err
	}

	slot, err := s.queues.Enter(ctx, "join", queue.Request{Kind: statepb.QueueName_GROUP, Queue: s.group})
	if err != nil {
		return nil, nil, err
	}
	return queue.GroupFence(s.group, slot.Token(), 1), func() { _ = slot.Leave(ctx) }, nil
}

// checkStopped fails if the set has workers.
func (s *Set) checkStopped(ctx context.Context) error {
	_, err := s.manager.Find(ctx, s.name)
	if errors.Is(err, ErrNoWorkers) {
		return nil
	}
	return cmp.Or(err, journal.ErrWorkers)
}

// localServer returns what the set's workers on this node share.
func (s *Set) localServer() *server {
	s.manager.mu.Lock()
	defer s.manager.mu.Unlock()

	if server := s.manager.servers[s.name]; server != nil {
		return server
	}
	return new(server) // the worker has ended
}

func (s *Set) journalStore() journalStore {
	r := s.queues.Replica()
	return journalStore{replica: r, late: s.manager.late, keys: kv.NewStore(replica.SharedValues{Replica: r}).Stale()}
}

// journalStore is the journal.Store of a node. It reads the node's own copy, in which the worker has
// seen that it holds the lock.
type journalStore struct {
	replica replica.Replica
	keys    *kv.Store
	late    *late.Meter // may be nil
	batcher *batcher    // may be nil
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
	isRecord := t.Key != "" && len(t.Ops) == 1 && t.Ops[0].Key != t.Key
	if s.batcher != nil && isRecord && len(t.Ops[0].Value) <= maxSharedRecord {
		if limits, err := s.Limits(ctx); err == nil {
			return s.batcher.commit(ctx, s, t, min(limits.TxnOps/2, maxSharedRecords)) // each record has two conditions
		}
	}
	return s.commit(ctx, t)
}

// commit combines several transactions into one, and sends it.
func (s journalStore) commit(ctx context.Context, all ...journal.Txn) (kv.TxnResult, error) {
	txn := kv.Txn()
	for _, t := range all {
		addTxn(txn, t)
	}
	// Each journal has its own share in the fair queue of proposals, so that a move waits neither for
	// the program's keys nor for a busy shard.
	return s.keys.Commit(fair.WithClient(ctx, all[0].Key), txn)
}

func addTxn(txn *kv.Transaction, t journal.Txn) {
	if t.Fence != nil {
		txn.If(kv.IfHeld(t.Fence))
	}
	if t.Key != "" {
		txn.If(kv.IfRevision(t.Revision).Of(t.Key))
	}

	for _, op := range t.Ops {
		switch op.Kind {
		case journal.OpSet:
			if op.TTL > 0 {
				txn.Then(kv.OpSet(op.Key, op.Value, kv.TTL(op.TTL)))
			} else {
				txn.Then(kv.OpSet(op.Key, op.Value))
			}
		case journal.OpDeletePrefix:
			txn.Then(kv.OpDeletePrefix(op.Key))
		case journal.OpGet:
			txn.Then(kv.OpGet(op.Key))
		}
	}
}

// maxScannedRevisions is the number of revisions up to which scanning the history is cheaper than
// reading the keys of a journal.
const maxScannedRevisions = 1024

// Untouched checks this node's copy of the state, which has applied t. A condition in the transaction
// would do the same, but every node would have to evaluate it.
func (s journalStore) Untouched(t journal.Txn, at kv.Revision, n int) (untouched bool) {
	_ = s.replica.View(func(m *state.Machine) {
		if at-t.Since <= maxScannedRevisions {
			if changes, _, err := m.Changes(t.Prefix, uint64(t.Since), math.MaxInt); err == nil {
				untouched = !slices.ContainsFunc(changes, func(c state.Change) bool { return c.Revision != uint64(at) })
				return
			}
		}

		for item := range m.Range(t.Prefix, "") {
			if n--; item.Revision > uint64(t.Since) && item.Revision != uint64(at) {
				return
			}
		}
		untouched = n == 0
	})
	return untouched
}

func (s journalStore) Limits(context.Context) (limits journal.Limits, _ error) {
	err := s.replica.View(func(m *state.Machine) {
		limits = journal.Limits{ValueBytes: int(m.Limits().GetValueBytes()), TxnOps: int(m.Limits().GetTxnOps())}
	})
	return limits, outcome.With("get limits", "", err, outcome.NotDone)
}
