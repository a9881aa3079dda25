package shard_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

func (s *service) reshardWith(count int, split func(*tally, func(string) *tally), options ...shard.ReshardOption) {
	s.t.Helper()

	s.count = count
	if err := shard.Reshard(s.t.Context(), s.set("alpha"), (*tally).add, split, options...); err != nil {
		s.t.Fatal(err)
	}
}

func (s *service) undoReshard(force bool) {
	s.t.Helper()

	var err error
	if s.count, err = shard.UndoReshard(s.t.Context(), s.set("alpha"), force); err != nil {
		s.t.Fatal(err)
	}
	s.wantOnlyCount()
	s.wantWarnings()
}

func splitNothing(*tally, func(string) *tally) {}

func TestWrongSplitFailsUnlessItIsAllowed(t *testing.T) {
	wrongKey := func(from *tally, to func(string) *tally) {
		for key, n := range *from {
			(*to("user/" + key))[key] = n
		}
	}
	overwrite := func(from *tally, to func(string) *tally) {
		for key, n := range *from {
			*to(key) = tally{key: n}
		}
	}

	for _, c := range []struct {
		count      int
		split      func(*tally, func(string) *tally)
		want, name string
	}{
		{4, splitNothing, "state had data, and is empty", "state"},
		{4, overwrite, "state had 20 entries, and has 3", "state"},
		{4, wrongKey, `split has used the key "user/`, "keys"},
		{1, wrongKey, "none of the keys of the recent calls", "keys"},
	} {
		withService(t, 1, c.count, func(t *testing.T, s *service) {
			s.visitKeys(1)
			before, _ := s.journalKeys()
			err := shard.Reshard(t.Context(), s.Node("alpha").Shards(setName, 3), (*tally).add, c.split)
			wantNotDone(t, err, shard.ErrInvalid, c.want)
			wantNotDone(t, err, shard.ErrInvalid, fmt.Sprintf("shard.AllowLoss(%q)", c.name))
			s.wantWarnings()
			if after, _ := s.journalKeys(); !slices.Equal(after, before) {
				t.Errorf("the keys were %q, and are %q", before, after)
			}

			s.reshardWith(3, c.split, shard.AllowLoss(c.name))
			s.wantWarnings("former copy")
			s.hold("alpha").release()

			s.undoReshard(false)
			s.visitKeys(2)
		})
	}
}

func TestUndoAfterNewEventsMustBeForced(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		for round, count := range []int{4, 3} { // only the last copy stays
			s.visitKeys(round + 1)
			s.reshardWith(count, (*tally).split)
			s.wantWarnings("former copy")
		}
		s.visitKeys(3)
		s.visitKeys(4)

		held := s.hold("alpha")
		_, err := shard.UndoReshard(t.Context(), s.set("alpha"), true)
		wantNotDone(t, err, shard.ErrInvalid, "has workers")
		held.release()
		_, err = shard.UndoReshard(t.Context(), s.set("alpha"), false)
		wantNotDone(t, err, shard.ErrJournalsChanged, "")

		s.undoReshard(true)
		s.run("alpha", serveTally())
		wantHit(t, s.set("alpha"), "key-0", 3)
	})
}

// TestRollBackKeepsTheFormerCopy: the old release reshards to its count. The first attempt to go
// back is interrupted.
func TestRollBackKeepsTheFormerCopy(t *testing.T) {
	withService(t, 1, 2, func(t *testing.T, s *service) {
		s.visitKeys(1)
		s.reshardWith(5, splitNothing, shard.AllowLoss("state"))
		s.reshardWith(2, (*tally).split)

		if _, err := shard.UndoReshard(t.Context(), intercepted(t, s.set("alpha"), failAfter(2)), true); err == nil {
			t.Fatal("it was not interrupted")
		}
		wantNotDone(t, reshard(t, s.set("alpha")), shard.ErrUnreadable, "restore --force")

		// The copy is the only one now, and does not give way.
		s.leaveRoom(0)
		wantNotDone(t, s.put(1), kv.ErrQuota, "")
		wantNotDone(t, shard.DiscardFormerJournals(t.Context(), s.set("alpha")), shard.ErrInvalid, "restore is unfinished")

		s.undoReshard(true)
		s.visitKeys(2)
	})
}

func TestFormerCopyGivesWay(t *testing.T) {
	withService(t, 3, 4, func(t *testing.T, s *service) {
		s.visitKeys(1)
		for _, count := range []int{3, 4} { // turns the records into snapshots
			s.reshardWith(count, (*tally).split)
		}
		_, used := s.journalKeys()
		s.setJournalLimits(kith.Limits{StateBytes: uint64(used)})
		s.reshardWith(3, (*tally).split)
		s.wantWarnings()

		const writes, size = 10, 1000
		s.setJournalLimits(kith.Limits{StateBytes: uint64(used + writes*(size+161))})
		s.reshardWith(4, (*tally).split)
		s.wantWarnings("former copy")

		var wg sync.WaitGroup
		for i := range writes {
			wg.Go(func() {
				if _, err := s.Nodes()[i%3].KV().Set(t.Context(), fmt.Sprint(i), make([]byte, size-10)); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()

		_, err := shard.UndoReshard(t.Context(), s.set("alpha"), true)
		wantNotDone(t, err, shard.ErrNoFormerJournals, "")
		s.wantWarnings()
	})
}

// leaveRoom sets the quota so that so many bytes are free. It keeps the other limits.
func (s *service) leaveRoom(bytes int64) {
	if err := s.Node("alpha").Sys().View(func(m *state.Machine) { bytes += m.Usage().Keys }); err != nil {
		s.t.Fatal(err)
	}
	limits, err := s.Node("alpha").Limits(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	limits.StateBytes = uint64(bytes)
	s.setJournalLimits(limits)
}

// put writes a key of the program.
func (s *service) put(size int) error {
	_, err := s.Node("alpha").KV().Set(s.t.Context(), "key", make([]byte, size))
	return err
}

// withFormerCopy runs a test on three shards, whose former copy has two.
func withFormerCopy(t *testing.T, test func(*testing.T, *service)) {
	withService(t, 1, 2, func(t *testing.T, s *service) {
		s.visitKeys(1)
		s.reshardWith(3, (*tally).split)
		test(t, s)
	})
}

// wantCopyOf goes back to the former copy, and checks its count and its visits of each key.
func (s *service) wantCopyOf(count, visits int) {
	s.t.Helper()

	s.leaveRoom(1 << 20)
	if s.undoReshard(true); s.count != count {
		s.t.Fatalf("the copy has %d shards, want %d", s.count, count)
	}
	s.visitKeys(visits + 1)
}

// interceptedAll is intercepted for all transactions.
func interceptedAll(t *testing.T, set *shard.Set, intercept func(journal.Txn, func() (kv.TxnResult, error)) (kv.TxnResult, error)) faultyJournals {
	f := faultyJournals(set.JournalAdmin())
	f.Store = interceptedStore{f.Store, &heldShard{t: t, intercept: intercept}}
	return f
}

func setsKeyWith(txn journal.Txn, text string) bool {
	return slices.ContainsFunc(txn.Ops, func(op journal.Op) bool { return op.Kind == journal.OpSet && strings.Contains(op.Key, text) })
}

func TestFormerCopyOutlastsAWriteThatCannotFit(t *testing.T) {
	withFormerCopy(t, func(t *testing.T, s *service) {
		s.leaveRoom(0)
		wantNotDone(t, s.put(64<<10), kv.ErrQuota, "")
		s.wantCopyOf(2, 1)
	})
}

// slowerSum takes so long to encode that two events cause a report.
type slowerSum int

func (s *slowerSum) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, (*int)(s)) }

func (s *slowerSum) MarshalJSON() ([]byte, error) {
	time.Sleep(3 * time.Second)
	return json.Marshal(int(*s))
}

func TestFormerCopyOutlastsAReport(t *testing.T) {
	withFormerCopy(t, func(t *testing.T, s *service) {
		other := s.Node("alpha").Shards("other", 1)
		var worker sync.WaitGroup
		worker.Go(func() {
			_ = other.Run(within(t, 40*time.Second), serveMachine(func(sum *slowerSum, n int) int { *sum += slowerSum(n); return 0 }))
		})
		add := func() {
			if _, err := shard.Do[int](t.Context(), other, "", 1); err != nil {
				t.Fatal(err)
			}
		}

		add()
		time.Sleep(7 * time.Second)
		s.leaveRoom(350) // for the record, but not for the report
		add()
		worker.Wait()
		s.wantWarnings("former copy")
	})
}

// TestRestoreOfACopyThatGivesWay: the copy goes after the restore has read it.
func TestRestoreOfACopyThatGivesWay(t *testing.T) {
	withService(t, 1, 2, func(t *testing.T, s *service) {
		s.visitKeys(1)
		s.reshardWith(5, splitNothing, shard.AllowLoss("state"))
		s.reshardWith(2, (*tally).split)
		s.leaveRoom(0)

		late := interceptedAll(t, s.set("alpha"), func(txn journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
			if setsKeyWith(txn, "restoring") {
				if err := s.put(1); err != nil {
					t.Error(err)
				}
			}
			return send()
		})
		_, err := shard.UndoReshard(t.Context(), late, true)
		wantNotDone(t, err, shard.ErrNoFormerJournals, "")
		s.wantOnlyCount()
	})
}

// TestInterruptedReshardKeepsACopy: after a crash at any transaction, the copy precedes the journals.
func TestInterruptedReshardKeepsACopy(t *testing.T) {
	for n, done := 1, false; !done && !t.Failed(); n++ {
		withFormerCopy(t, func(t *testing.T, s *service) {
			s.visitKeys(2)
			s.setJournalLimits(kith.Limits{TxnOps: 7})
			if done = reshard(t, interceptedAll(t, s.Node("alpha").Shards(setName, 4), failAfter(n))) == nil; done {
				s.wantCopyOf(3, 2)
			} else {
				s.wantCopyOf(2, 1)
			}
		})
	}
}

func TestReshardBeyondTheQuotaKeepsTheEarlierCopy(t *testing.T) {
	withFormerCopy(t, func(t *testing.T, s *service) {
		s.setJournalLimits(smallTxns)
		s.leaveRoom(0)
		wantNotDone(t, reshard(t, s.Node("alpha").Shards(setName, 64)), kv.ErrQuota, "")
		s.wantCopyOf(2, 1)
	})
}

func TestReshardWithRoomForOneCopy(t *testing.T) {
	withFormerCopy(t, func(_ *testing.T, s *service) {
		s.leaveRoom(0)
		s.reshardWith(1, (*tally).split)
		s.wantCopyOf(3, 1)
	})
}

func TestReshardNeedsACopyThatMayFit(t *testing.T) {
	for cause, effect := range map[error]outcome.Outcome{outcome.ErrNoQuorum: outcome.NotDone, outcome.ErrUnknown: outcome.Unknown} {
		withFormerCopy(t, func(t *testing.T, s *service) {
			next := interceptedAll(t, s.Node("alpha").Shards(setName, 4), func(txn journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
				if setsKeyWith(txn, state.FormerPrefix) && !setsKeyWith(txn, journal.SetPrefix(setName)) {
					return kv.TxnResult{}, &outcome.Error{Outcome: effect, Err: cause}
				}
				return send()
			})
			wantNotDone(t, reshard(t, next), cause, "")
			s.wantOnlyCount()
			s.wantCopyOf(2, 1)
		})
	}
}

// After a loss, a user may correct split and try other counts.
func TestNextReshardKeepsTheCompleteCopy(t *testing.T) {
	withService(t, 1, 2, func(t *testing.T, s *service) {
		s.visitKeys(1)
		s.reshardWith(5, splitNothing, shard.AllowLoss("state"))
		for _, count := range []int{7, 2, 5} {
			s.reshardWith(count, (*tally).split)
		}
		s.undoReshard(false)
		s.visitKeys(2)
	})
}

// crashAtSwitch reshards three shards to four. The process ends just before or after the transaction
// that replaces the journals.
func (s *service) crashAtSwitch(after bool) {
	s.t.Helper()

	crashed := false
	dropsOld := func(op journal.Op) bool { return op.Key == journal.SetPrefix(setName)+"3/" }
	next := interceptedAll(s.t, s.Node("alpha").Shards(setName, 4), func(txn journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
		switch {
		case crashed:
		case !slices.ContainsFunc(txn.Ops, dropsOld):
			return send()
		case after:
			if result, err := send(); err != nil {
				return result, err
			}
		}
		crashed = true
		return kv.TxnResult{}, errNoReply
	})
	if err := shard.Reshard(s.t.Context(), next, (*tally).add, (*tally).split); !errors.Is(err, errNoReply) {
		s.t.Fatalf("got %v, want no reply", err)
	}
}

// TestEarlierCopyLastsUntilTheSwitch: the new journals have room, with or without the next copy.
func TestEarlierCopyLastsUntilTheSwitch(t *testing.T) {
	for percent := int64(125); percent <= 250; percent += 25 {
		withFormerCopy(t, func(_ *testing.T, s *service) {
			_, used := s.journalKeys()
			s.setJournalLimits(kith.Limits{TxnOps: 5})
			s.leaveRoom(int64(used) * percent / 100)
			s.crashAtSwitch(false)
			s.wantCopyOf(2, 1)
		})
	}
}

// TestEarlierCopyEndsWithTheSwitch: the next copy has no room.
func TestEarlierCopyEndsWithTheSwitch(t *testing.T) {
	withFormerCopy(t, func(t *testing.T, s *service) {
		_, used := s.journalKeys()
		s.leaveRoom(int64(used) / 2)
		s.crashAtSwitch(true)
		_, err := shard.UndoReshard(t.Context(), s.set("alpha"), true)
		wantNotDone(t, err, shard.ErrNoFormerJournals, "")
	})
}

// withRollBack runs a test on a set whose former copy has the same count, and takes several transactions.
func withRollBack(t *testing.T, test func(*testing.T, *service)) {
	withService(t, 1, 2, func(t *testing.T, s *service) {
		s.setJournalLimits(smallTxns)
		s.visitKeys(1)
		stop := s.run("alpha", serveTally())
		for i := range 20 { // so that the copy is much larger than the journals
			wantHit(t, s.set("alpha"), fmt.Sprintf("%0400d", i), 1)
		}
		stop()
		s.reshardWith(5, splitNothing, shard.AllowLoss("state"))
		s.reshardWith(2, (*tally).split)
		test(t, s)
	})
}

func TestRestoreWithoutRoomLeavesTheJournals(t *testing.T) {
	withRollBack(t, func(t *testing.T, s *service) {
		for room := int64(0); !t.Failed(); room += 100 {
			s.leaveRoom(room)
			_, err := shard.UndoReshard(t.Context(), s.set("alpha"), true)
			if err == nil {
				break
			}
			wantNotDone(t, err, kv.ErrQuota, "")
			s.wantOnlyCount()
		}
		s.leaveRoom(1 << 20)
		s.visitKeys(2)
	})
}

func TestUnfinishedRestoreDisplacesOtherCopies(t *testing.T) {
	withRollBack(t, func(t *testing.T, s *service) {
		failing := interceptedAll(t, s.set("alpha"), func(txn journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
			if setsKeyWith(txn, journal.SetPrefix(setName)+"2/") {
				return kv.TxnResult{}, errNoReply
			}
			return send()
		})
		if _, err := shard.UndoReshard(t.Context(), failing, true); err == nil {
			t.Fatal("it was not interrupted")
		}
		for i := range 20 {
			if _, err := s.Node("alpha").KV().Set(t.Context(), fmt.Sprint(state.FormerPrefix, "other/0/", i), make([]byte, 1000)); err != nil {
				t.Fatal(err)
			}
		}

		s.leaveRoom(0)
		s.undoReshard(true)
		s.visitKeys(2)
	})
}
