package shard_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

func (s *service) reshardWith(count int, split func(*tally, func(string) *tally)) {
	s.t.Helper()

	s.count = count
	if err := shard.Reshard(s.t.Context(), s.set("alpha"), (*tally).add, split); err != nil {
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

func TestWrongSplitIsReportedAndUndone(t *testing.T) {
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
		count int
		split func(*tally, func(string) *tally)
		want  string
	}{
		{4, splitNothing, "state had data, and is empty"},
		{4, overwrite, "state had 20 entries, and has 3"},
		{4, wrongKey, `split has used the key "user/`},
		{1, wrongKey, "none of the keys of the recent calls"},
	} {
		withService(t, 1, c.count, func(t *testing.T, s *service) {
			s.visitKeys(1)
			s.reshardWith(3, c.split)
			s.wantWarnings(c.want, "former copy")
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
		s.reshardWith(5, splitNothing)
		s.reshardWith(2, (*tally).split)

		if _, err := shard.UndoReshard(t.Context(), intercepted(t, s.set("alpha"), failAfter(2)), true); err == nil {
			t.Fatal("it was not interrupted")
		}
		wantNotDone(t, reshard(t, s.set("alpha")), shard.ErrUnreadable, "restore --force")

		// The copy is the only one now, and does not give way.
		s.setJournalLimits(kith.Limits{StateBytes: 64 << 10})
		_, err := s.Node("alpha").KV().Set(t.Context(), "large", make([]byte, 64<<10))
		wantNotDone(t, err, kv.ErrQuota, "")

		s.undoReshard(true)
		s.visitKeys(2)
	})
}

func TestFormerCopyGivesWay(t *testing.T) {
	withService(t, 3, 4, func(t *testing.T, s *service) {
		s.visitKeys(1)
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
