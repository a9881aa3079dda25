package shard_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/kv"
)

// TestSharedTransactionContainsAFault: records share transactions with one that cannot be written.
func TestSharedTransactionContainsAFault(t *testing.T) {
	withService(t, 3, 1, func(t *testing.T, s *service) {
		former := s.hold("alpha")
		former.release()
		host := s.hold("alpha").JournalHost()
		s.setJournalLimits(kith.Limits{StateBytes: 4000})

		const writers, faulty = 8, 3
		for fault, spoil := range map[string]func(*journal.Txn){
			"a lost fence":   func(txn *journal.Txn) { txn.Fence = former.Shard },
			"a changed head": func(txn *journal.Txn) { txn.Revision = 1 },
			"a full quota":   func(txn *journal.Txn) { txn.Ops[0].Value = make([]byte, 4000) },
		} {
			var wg sync.WaitGroup
			for i := range writers {
				txn := journal.Txn{Fence: host.Fence, Key: "head", Ops: []journal.Op{{Kind: journal.OpSet, Key: fmt.Sprint("records/", i)}}}
				if i == faulty {
					spoil(&txn)
				}
				wg.Go(func() {
					for range 5 {
						if result, err := host.Store.Commit(t.Context(), txn); result.Succeeded != (i != faulty) {
							t.Errorf("with %s, writer %d got %+v and the error %v", fault, i, result, err)
						}
					}
				})
			}
			wg.Wait()

			if stored, err := host.Store.List(t.Context(), "records/", 0); len(stored) != writers-1 {
				t.Errorf("with %s, %d records are stored: %v", fault, len(stored), err)
			}
			s.commit(kv.OpDeletePrefix("records/"))
		}
	})
}
